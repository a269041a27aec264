package report

import (
	"bytes"
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestPicture(t *testing.T) {
	broken := edited(judgeable("broken", 64, 9e6, 100), func(r *result.Result) { r.Invalid = "no leader" })
	results := slices.Concat(
		judgeable("millrace", 1, 2000, 500), judgeable("<a&b>", 1, 1000, 900),
		judgeable("millrace", 64, 123_456, 1500), judgeable("<a&b>", 64, 246_912, 2500), broken,
	)
	var written bytes.Buffer
	if err := WritePicture(&written, []Source{{Name: "all.jsonl", Results: results}}); err != nil {
		t.Fatal(err)
	}
	var picture struct {
		Rects []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
		Texts []struct {
			Text string `xml:",chardata"`
			Tail string `xml:"tspan"`
		} `xml:"text"`
	}
	if err := xml.Unmarshal(written.Bytes(), &picture); err != nil {
		t.Fatal(err)
	}
	var widths, texts []string
	for _, r := range picture.Rects[1:] {
		widths = append(widths, r.Width)
	}
	for _, text := range picture.Texts[1:] {
		texts = append(texts, text.Text+text.Tail)
	}
	if got, want := strings.Join(widths, " "), "110 55 55 110"; got != want {
		t.Errorf("the bars have the widths %s, want %s", got, want)
	}
	want := "1 client|Millrace|2,000 500 µs|<a&b>|1,000 900 µs|64 clients|Millrace|123,000 1.50 ms|<a&b>|247,000 2.50 ms|broken|can't be used|"
	if got := strings.Join(texts, "|"); !strings.HasPrefix(got, want) || !strings.Contains(got, "3 nodes") {
		t.Errorf("the texts are\n%s, want\n%s", got, want)
	}
}

// A bar uses its own quiet rounds, even if the other library was disturbed in those.
func TestPictureUsesQuietRounds(t *testing.T) {
	slow := edited(judgeable("millrace", 1, 1000, 500), func(r *result.Result) {
		r.Round, r.Disturbed = r.Round+RoundsMin, "other programs"
	})
	other := judgeable("other", 1, 3000, 900)
	other[0].Disturbed = "other programs"
	var written bytes.Buffer
	results := slices.Concat(judgeable("millrace", 1, 2000, 500), slow, other)
	if err := WritePicture(&written, []Source{{Name: "all.jsonl", Results: results}}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{">2,000 <", ">500 µs<", ">900 µs *<"} {
		if !strings.Contains(written.String(), want) {
			t.Errorf("the picture lacks %q:\n%s", want, &written)
		}
	}
}

// With two files of one target, the bars had only letters, and the picture was too narrow for its
// texts.
func TestPictureNamesMillraceAndHasRoomForItsTexts(t *testing.T) {
	var written bytes.Buffer
	sources := []Source{{Name: "old.jsonl", Results: judgeable("millrace", 1, 2000, 500)}, {Name: "new.jsonl", Results: judgeable("millrace", 1, 3000, 400)}}
	if err := WritePicture(&written, sources); err != nil {
		t.Fatal(err)
	}
	var picture struct {
		Width float64  `xml:"width,attr"`
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(written.Bytes(), &picture); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(picture.Texts[0], "Millrace") || !slices.Contains(picture.Texts, "Millrace in B") {
		t.Errorf("the texts don't name Millrace: %q", picture.Texts)
	}
	const wideLetter = 6.8 // pixels: the mean of DejaVu Sans at size 12, in a text with many digits
	for _, text := range picture.Texts {
		if pictureMargin+wideLetter*float64(len([]rune(text))) > picture.Width {
			t.Errorf("%q does not fit into %v pixels", text, picture.Width)
		}
	}
}
