package millrace

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// refusedByWindows matches a path with a reserved character or device name, or with a name that
// ends in a dot or a space.
var refusedByWindows = regexp.MustCompile(`(?i)[<>:"|?*\\\x00-\x1f]|(^|/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)|[. ](/|$)`)

// pathMax leaves half of the 260 characters that Git for Windows allows by default to the folder of
// the clone.
const pathMax = 130

// TestCloneOnWindows checks that Git for Windows, with its defaults, checks out each file as it was
// committed.
func TestCloneOnWindows(t *testing.T) {
	out, err := exec.Command("git", "ls-files", "-z", "--stage", "--eol").Output()
	if err != nil || len(out) == 0 {
		t.Skipf("not a clone: %v", err)
	}
	spellings := map[string]string{}
	for record := range strings.SplitSeq(strings.TrimSuffix(string(out), "\x00"), "\x00") {
		mode, rest, _ := strings.Cut(record, "\t")
		attributes, path, _ := strings.Cut(rest, "\t")
		switch {
		case refusedByWindows.MatchString(path):
			t.Errorf("%q: Windows refuses this name", path)
		case len(path) > pathMax:
			t.Errorf("%s: %d characters, want at most %d", path, len(path), pathMax)
		case strings.HasPrefix(mode, "120000"):
			t.Errorf("%s: a symbolic link, which becomes a text file", path)
		case !strings.Contains(attributes, "eol=lf") && !strings.Contains(attributes, "attr/-text"):
			t.Fatalf("%s would get CRLF, want eol=lf or -text in .gitattributes", path)
		}
		if other, found := spellings[strings.ToLower(path)]; found && other != path {
			t.Errorf("%s and %s differ only in letter case", other, path)
		}
		spellings[strings.ToLower(path)] = path
	}
}
