package own

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec/contract"
)

// Neither the position in a batch nor the time of an answer may change its chance.
func TestSampleIsUniform(t *testing.T) {
	var s Sampler
	for i := range 100_000 {
		phase := []string{"early", "late"}[i/50_000]
		s.Add([]contract.Result{{Data: []byte("first")}, {Data: []byte(phase)}, {Data: []byte(phase)}, {Data: []byte(strconv.Itoa(i))}})
	}
	a := s.Take()
	if a.Sampled != sampleSize || len(a.Commonest) != commonestMax {
		t.Fatalf("%+v is not bounded", a)
	}
	for _, one := range a.Commonest[:3] {
		if math.Abs(float64(one.Count)/sampleSize-0.25) > 0.05 { // seven standard errors
			t.Errorf("%+v, want a quarter of %d", one, sampleSize)
		}
	}
	if again := s.Take(); again != nil {
		t.Errorf("taken twice: %+v", again)
	}
}

func TestAnswersBecomeShortText(t *testing.T) {
	var s Sampler
	for data, want := range map[string]string{
		"": "", `{"ok":1}`: `{"ok":1}`, "\x1b[2J\n\xff": `\x1b[2J\n\xff`,
		"a" + strings.Repeat("é", 1<<20): "a" + strings.Repeat("é", 29) + "...",
	} {
		buffer := []byte(data)
		s.Add([]contract.Result{{Data: buffer}, {Data: buffer}})
		clear(buffer)
		if got := s.Take().Commonest; !slices.Equal(got, []Answer{{want, 2}}) {
			t.Errorf("%+v, want %q twice", got, want)
		}
	}
}
