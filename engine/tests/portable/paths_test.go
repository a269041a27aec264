package portable

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// awkward is a relative path with spaces and more than 260 characters.
var awkward = filepath.FromSlash("Data" + strings.Repeat("/A folder with spaces and ü", 11))

// history has the last acknowledged write of each group of one data directory.
type history [groups + 1]int

// process is a running host.
type process struct {
	t       *testing.T
	cmd     *exec.Cmd
	in      io.Closer
	out     *bufio.Reader
	history *history
}

func hostCommand(t *testing.T, program []string, dir string, backend wal.Backend) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program[0], program[1:]...)
	cmd.Args = append(cmd.Args, hostArgument, dir, string(backend))
	return cmd
}

// start runs a host until it has written snapshots and purged its log. It must find every write of
// the history.
func (h *history) start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	cmd.Stderr = os.Stderr
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
	p := &process{t: t, cmd: cmd, in: in, out: bufio.NewReader(out), history: h}
	if !p.readUntil("purged\n") {
		t.Fatalf("%v has ended: %v", cmd, cmd.Wait())
	}
	return p
}

// readUntil follows the output up to a line, or returns false at its end.
func (p *process) readUntil(last string) bool {
	p.t.Helper()
	for {
		line, err := p.out.ReadString('\n')
		if err != nil || line == last {
			return err == nil
		}
		var word string
		var group, n int
		_, _ = fmt.Sscan(line, &word, &group, &n) // some lines have only a word
		switch word {
		case "has":
			// A kill may come between a write and its line.
			if acked := p.history[group]; n != acked && n != acked+1 {
				p.t.Fatalf("%v: group %d has %d writes, but %d were acknowledged", p.cmd, group, n, acked)
			}
		case "acked":
			p.history[group] = n
		case "purged":
		default:
			p.t.Fatalf("%v: %s", p.cmd, line)
		}
	}
}

func (p *process) close() {
	p.t.Helper()
	check(p.t, p.in.Close())
	p.readUntil("")
	check(p.t, p.cmd.Wait())
}

func (p *process) kill() {
	p.t.Helper()
	check(p.t, p.cmd.Process.Kill())
	p.readUntil("")
	_ = p.cmd.Wait() // it reports the kill
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// portableName matches names that every system allows. A colon would name a stream of another file
// on NTFS.
var portableName = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)

func checkNames(t *testing.T, dir string) {
	t.Helper()
	seen := map[string]bool{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if !portableName.MatchString(entry.Name()) || seen[strings.ToLower(path)] {
			t.Errorf("the name %s does not work on Windows", path)
		}
		seen[strings.ToLower(path)] = true
		return nil
	}))
}

func eachBackend(t *testing.T, test func(t *testing.T, backend wal.Backend)) {
	for _, backend := range []wal.Backend{wal.BackendDirect, wal.BackendTidwall} {
		t.Run(string(backend), func(t *testing.T) {
			t.Parallel()
			test(t, backend)
		})
	}
}

// A directory is the same however its path is spelled: a second process is refused, and after a
// kill the next one finds all writes and no lock.
func TestSpellingsOfAPath(t *testing.T) {
	self, err := os.Executable()
	check(t, err)
	eachBackend(t, func(t *testing.T, backend wal.Backend) {
		root := t.TempDir()
		command := func(dir string) *exec.Cmd {
			cmd := hostCommand(t, []string{self}, dir, backend)
			cmd.Dir = root
			return cmd
		}
		dir := filepath.Join(root, awkward)
		other := filepath.ToSlash(dir) + "/"
		if runtime.GOOS == "windows" {
			other = strings.ToUpper(other)
		}
		var h history
		first := h.start(t, command(dir))
		if out, err := command(other).Output(); err == nil || !strings.Contains(string(out), vfs.ErrLocked.Error()) {
			t.Fatalf("second process: %v, %s", err, out)
		}
		first.kill()
		checkNames(t, dir)
		h.start(t, command(other)).kill()
		h.start(t, command(awkward)).close()
		checkNames(t, dir)
	})
}
