package testbed

import (
	"bufio"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// newPlace returns one that is closed at the end of the test, after which its folder must be empty.
func newPlace(t *testing.T, o Options) *Testbed {
	t.Helper()
	o.Dir, o.DiskBytes = t.TempDir(), 32<<20
	p, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		if left, err := os.ReadDir(o.Dir); err != nil || len(left) > 0 {
			t.Errorf("%v is left, %v", left, err)
		}
	})
	return p
}

// begin starts a node and connects to it.
func begin(t *testing.T, p *Testbed, node int) *talk {
	t.Helper()
	peers, clients := p.Listen(node)
	done(t, p.Start(node, os.Args[0], "node", p.Dir(node), peers, clients))
	return meet(t, p, node)
}

func meet(t *testing.T, p *Testbed, node int) *talk {
	t.Helper()
	for {
		c, err := net.Dial("tcp", p.Address(Driver, node))
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
			if met := (&talk{c, bufio.NewReader(c)}); met.ask("say hello") == "hello" {
				return met
			}
		}
		select {
		case <-p.Ended(node):
			t.Fatalf("node %d ended: %v\n%s", node, p.Wait(node), p.Output(node))
		case <-t.Context().Done():
			t.Fatal(err)
		default:
			time.Sleep(time.Millisecond)
		}
	}
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func done(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// hit returns how often something was hit by a fault that had to succeed.
func hit(t *testing.T) func(hits int, err error) int {
	return func(hits int, err error) int {
		t.Helper()
		done(t, err)
		return hits
	}
}

// killed kills the process of a node and waits for its end.
func killed(t *testing.T, p *Testbed) {
	t.Helper()
	hit(t)(p.Begin(Killed, 1))
	_ = p.Wait(1) // killed
}

// look calls a function with the directory of a node.
func look(t *testing.T, p *Testbed, f func(dir string) error) {
	t.Helper()
	done(t, f(p.Dir(1)))
}

// everywhere holds the tests that also run on disks of their own, with the build tag root.
var everywhere = map[string]func(t *testing.T, p *Testbed){"processes": testProcesses, "links": testLinks, "flip": testFlip, "backup": testBackup}

func TestOnLoopback(t *testing.T) {
	for name, test := range everywhere {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newPlace(t, Options{Nodes: 2, Plain: true}))
		})
	}
}

func testProcesses(t *testing.T, p *Testbed) {
	if hits := hit(t)(p.Begin(Killed, 1)); hits > 0 {
		t.Errorf("killed %d without a process", hits)
	}
	c := begin(t, p, 1)
	if err := p.Start(1, os.Args[0]); !errors.Is(err, ErrRunning) {
		t.Errorf("a second process: %v", err)
	}
	if halt != nil {
		if hits := hit(t)(p.Begin(Halted, 1)); hits != 1 {
			t.Errorf("stopped %d", hits)
		}
		hit(t)(p.End(Halted, 1))
		expect(t, "one that was stopped", c.ask("say more"), "more")
	}
	if hits := hit(t)(p.Begin(Killed, 1)); hits != 1 {
		t.Errorf("killed %d", hits)
	}
	var exit *exec.ExitError
	if err := p.Wait(1); !errors.As(err, &exit) {
		t.Errorf("a killed process ended with %v", err)
	}
	if !strings.Contains(p.Output(1), "listens\n") {
		t.Errorf("its output was %q", p.Output(1))
	}
	expect(t, "the next process", begin(t, p, 1).ask("say again"), "again")
}

// testLinks: what is sent over a link that is cut waits until it is whole again, and the way back
// is another link.
func testLinks(t *testing.T, p *Testbed) {
	c, other := begin(t, p, 1), begin(t, p, 2)
	ask := "ask " + p.Address(1, 2) + " say hello"
	expect(t, "a node asks the other", c.ask(ask), "hello")
	way, back := Direction{1, 2}, Direction{2, 1}
	p.Set(Rule{Cut: true}, way)
	if _, err := c.Write([]byte(ask + "\n")); err != nil {
		t.Fatal(err)
	}
	hits := 0
	for ; hits == 0; hits = p.Set(Rule{Cut: true}, way) {
		time.Sleep(time.Millisecond)
	}
	expect(t, "the driver asks over a link of its own", other.ask("say yes"), "yes")
	p.Heal()
	expect(t, "after the cut", c.hear(), "hello")
	p.Set(Rule{Late: 1, Delay: time.Millisecond, Jitter: time.Millisecond}, way, back)
	expect(t, "with a delay", c.ask(ask), "hello")
	if there, here := p.Set(Rule{}, way), p.Set(Rule{Break: 1}, back); there == 0 || here > 0 && there == 0 {
		t.Errorf("%d and %d pieces were late", there, here)
	}
	if got := c.ask(ask); got != "hello" && !strings.Contains(got, "EOF") && !strings.Contains(got, "reset") {
		t.Errorf("over a connection that breaks: %s", got)
	}
	if hits := p.Set(Rule{}, back); hits == 0 {
		t.Error("no connection was broken")
	}
}

func TestPlainSaysWhatItCant(t *testing.T) {
	p := newPlace(t, Options{Nodes: 1, Plain: true})
	if p.Missing() == nil {
		t.Error("nothing is missing")
	}
	for _, f := range []*Fault{Full, Frozen, Failing, Dark} {
		_, began := p.Begin(f, 1)
		if _, ended := p.End(f, 1); !errors.Is(began, ErrCantTry) || !errors.Is(ended, ErrCantTry) {
			t.Errorf("%s: %v, %v", f.what, began, ended)
		}
	}
}

// TestCrashes: a panic is told from other ends, whatever comes after it.
func TestCrashes(t *testing.T) {
	p := newPlace(t, Options{Nodes: 1, Plain: true})
	begin(t, p, 1)
	killed(t, p)
	if got, _ := p.Ends(); len(got) != 0 {
		t.Errorf("a killed process counts as crashed: %q", got)
	}
	done(t, p.Start(1, os.Args[0], "crash"))
	_ = p.Wait(1) // it panics
	begin(t, p, 1)
	if got, _ := p.Ends(); len(got) != 1 || !strings.HasPrefix(got[0], "node 1: panic: BUG: on purpose") {
		t.Errorf("%q", got)
	}
}

// TestDesertions: who ends without having been told is found, unless its disk gave it a reason.
func TestDesertions(t *testing.T) {
	p := newPlace(t, Options{Nodes: 1, Plain: true})
	fail := func() {
		t.Helper()
		done(t, p.Start(1, os.Args[0], "fail"))
		if err := p.Wait(1); err == nil {
			t.Error("the process did not fail")
		}
	}
	fail()
	if _, got := p.Ends(); len(got) != 1 || !strings.HasPrefix(got[0], "node 1: exit status 1: ") || !strings.Contains(got[0], "as it was told") {
		t.Fatalf("%q", got)
	}
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file words"), "wrote <nil>")
	if err := p.Clear(1); !errors.Is(err, ErrRunning) {
		t.Errorf("cleared while it runs: %v", err)
	}
	killed(t, p)
	if _, _, err := p.Flip(1, "file", random); err != nil {
		t.Fatal(err)
	}
	fail()
	if _, got := p.Ends(); len(got) != 1 {
		t.Errorf("one that was killed, or has damaged files, counts: %q", got[1:])
	}
	done(t, p.Clear(1))
	look(t, p, func(dir string) error {
		if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
			t.Errorf("%v are left, %v", files, err)
		}
		return nil
	})
	fail()
	if _, got := p.Ends(); len(got) != 2 {
		t.Errorf("%d have ended by themselves, want 2", len(got))
	}
}

// testFlip: one byte of what a node has written is another, in a file that was named, and only
// while the node is down.
func testFlip(t *testing.T, p *Testbed) {
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file.log words"), "wrote <nil>")
	expect(t, "write", c.ask("write other words"), "wrote <nil>")
	if _, _, err := p.Flip(1, "*.log", random); !errors.Is(err, ErrRunning) {
		t.Errorf("while it runs: %v", err)
	}
	killed(t, p)
	name, offset, err := p.Flip(1, "*.log", random)
	if err != nil || name != "file.log" {
		t.Fatalf("flipped %s, %v", name, err)
	}
	look(t, p, func(dir string) error {
		other, err := os.ReadFile(filepath.Join(dir, "other"))
		file, err2 := os.ReadFile(filepath.Join(dir, "file.log"))
		if string(other) != "words" || len(file) != 5 || file[offset] == "words"[offset] {
			t.Errorf("the files hold %q and %q", other, file)
		}
		return errors.Join(err, err2)
	})
	if _, _, err := p.Flip(1, "none", random); err == nil {
		t.Error("without a file")
	}
}

// testBackup: a node gets back all that it had, with the times, and nothing that came later.
func testBackup(t *testing.T, p *Testbed) {
	if err := p.CanBackUp(); err != nil {
		t.Skip(err)
	}
	modified := func() (at time.Time) {
		look(t, p, func(dir string) error {
			info, err := os.Stat(filepath.Join(dir, "file"))
			if err == nil {
				at = info.ModTime()
			}
			return err
		})
		return at
	}
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file old"), "wrote <nil>")
	if err := p.Backup(1); !errors.Is(err, ErrRunning) {
		t.Errorf("while it runs: %v", err)
	}
	killed(t, p)
	if err := p.Restore(1); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without a backup: %v", err)
	}
	done(t, p.Backup(1))
	was := modified()
	c = begin(t, p, 1)
	expect(t, "write", c.ask("write file new"), "wrote <nil>")
	expect(t, "write", c.ask("write other new"), "wrote <nil>")
	killed(t, p)
	done(t, p.Restore(1))
	look(t, p, func(dir string) error {
		files, err := os.ReadDir(dir)
		text, err2 := os.ReadFile(filepath.Join(dir, "file"))
		if len(files) != 1 || string(text) != "old" {
			t.Errorf("%v, with %q", files, text)
		}
		return errors.Join(err, err2)
	})
	if now := modified(); !now.Equal(was) {
		t.Errorf("modified at %v, want %v", now, was)
	}
	expect(t, "the next process", begin(t, p, 1).ask("say again"), "again")
}

var random = rand.New(rand.NewPCG(1, 1))
