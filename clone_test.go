package millrace

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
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

// TestSecretsStayOutOfGit: the manual's commands leave these keys, tokens and data in a clone.
func TestSecretsStayOutOfGit(t *testing.T) {
	if err := exec.Command("git", "ls-files", "--error-unmatch", "go.mod").Run(); err != nil {
		t.Skipf("not a clone: %v", err)
	}
	left := []string{
		"kv-certificates/authority.key", "examples/kubernetes/kv-certificates/node.pem", "authority.key", "operator.key",
		"backup/a.tar", "before-restore-1/state", "shards-backup-2/state", "kv-data-before-kv2/1/wal", "kv-3-full/wal",
	}
	tokenFile := regexp.MustCompile(`> (\S+\.token)`)
	for _, page := range pages(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range tokenFile.FindAllStringSubmatch(string(text), -1) {
			left = append(left, found[1])
		}
	}
	for _, file := range left {
		if err := exec.Command("git", "check-ignore", "-q", file).Run(); err != nil {
			t.Errorf("git add -A would take %s: %v", file, err)
		}
	}
}

// TestImagesLeaveOutWhatGitDoes, since examples/kubernetes copies the whole clone into its build.
func TestImagesLeaveOutWhatGitDoes(t *testing.T) {
	rules := func(file string) []string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
	}
	docker := rules(".dockerignore")
	for _, dir := range []string{"", "examples/ledger/"} {
		for _, rule := range rules(dir + ".gitignore") {
			// Unlike Git, Docker matches a plain name only at the root.
			want, anchored := strings.CutPrefix(strings.TrimSuffix(rule, "/"), "/")
			if !anchored {
				want = "**/" + want
			}
			if !slices.Contains(docker, dir+want) {
				t.Errorf("%s.gitignore has %s, want %s in .dockerignore", dir, rule, dir+want)
			}
		}
	}
}
