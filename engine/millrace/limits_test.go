package main

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// endless repeats a byte.
type endless byte

func (e endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(e)
	}
	return len(p), nil
}

func TestLimitsOfAStatus(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for group := range groupsMax + 1 {
		fmt.Fprintf(&many, `{"group":%d}`, group)
	}
	nearlySpent := new(budget)
	nearlySpent.used.Store(surveyBytesMax - 2*decodedBytes)
	_, spent := readStatuses(strings.NewReader(`{"members": [{}, {}]}`), nearlySpent)
	long := newRecords(endless(' '), new(budget))
	long.read, long.begins = answerBytesMax, answerBytesMax
	_, tooLong := io.CopyN(io.Discard, long, 1<<20)
	wide := make([]nodeAnswer, addressesMax)
	for group := range viewsMax/addressesMax + 1 {
		wide[0].groups = append(wide[0].groups, admin.Status{Group: engine.GroupID(group)})
	}
	read := func(parts ...io.Reader) error {
		_, err := readStatuses(io.MultiReader(parts...), new(budget))
		return err
	}
	for want, err := range map[string]error{
		"limit of 8 MiB":         read(strings.NewReader(`{"cluster": "`), endless('x')),
		"limit of 65536 values":  read(strings.NewReader(`{"members": [` + strings.Repeat("0,", recordValuesMax+1) + "0]}")),
		"limit of one status":    read(strings.NewReader("{}{}")),
		"limit of 100000 groups": read(strings.NewReader(many.String())),
		"limit of 512 MiB":       spent,
		"limit of 64 MiB":        tooLong,
		"limit of 2000000":       checkSurveySize(wide),
	} {
		if !errors.As(err, new(*limitError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want the %s", err, want)
		}
	}
}

// TestLimitsEndTheCommand: without that, these would wait for an hour.
func TestLimitsEndTheCommand(t *testing.T) {
	t.Parallel()
	const leader = `{"cluster": "a", "node": 1, "role": "leader", "leader": 1, "members": [{"id": 1}]}`
	crowd := `{"members": [` + strings.Repeat("{},", recordValuesMax+1) + "{}]}"
	var far []string
	for i := range addressesMax {
		far = append(far, fmt.Sprintf(`{"admin": "127.0.0.1:1/%d"}`, i))
	}
	answers := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, crowd) }
	manifest := func(w http.ResponseWriter, _ *http.Request) {
		_ = tar.NewWriter(w).WriteHeader(&tar.Header{Name: manifestFile, Size: 1 << 40})
	}
	for _, args := range [][]string{
		{"status", "--wait", "--at", fake(t, crowd, answers)},
		{"status", "--wait", "--at", fake(t, `{"members": [`+strings.Join(far, ",")+"]}", answers)},
		{"remove", "1", "--at", fake(t, leader, answers)},
		{"snapshot", "--at", fake(t, leader, answers)},
		{"backup", filepath.Join(t.TempDir(), "b"), "--at", fake(t, leader, manifest)},
	} {
		if _, says := millrace(t, exitFailed, append(args, "--timeout", "1h")...); !strings.Contains(says, "the limit of") {
			t.Errorf("%q says %.300q", args, says)
		}
	}
}

func TestSparseFilesAreRefused(t *testing.T) {
	for _, file := range []*tar.Header{
		{Name: stateFile, Typeflag: tar.TypeGNUSparse},
		{Name: stateFile, Typeflag: tar.TypeReg, PAXRecords: map[string]string{"GNU.sparse.major": "1"}},
		{Name: stateFile, Typeflag: tar.TypeReg, PAXRecords: map[string]string{"GNU.sparse.map": "0,1"}},
	} {
		if checkSent(file) == nil {
			t.Errorf("%+v is accepted", file)
		}
	}
}
