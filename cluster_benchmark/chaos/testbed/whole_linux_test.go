//go:build root

package testbed

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testenv"
)

func init() { children["run"] = leaveAll }

// wholePlace returns a testbed with all that this package can do.
func wholePlace(t *testing.T, nodes int) *Testbed {
	t.Helper()
	p := newPlace(t, Options{Nodes: nodes})
	if why := p.Missing(); why != nil {
		t.Skip(why)
	}
	return p
}

func TestOnOwnDisks(t *testing.T) {
	for name, test := range everywhere {
		t.Run(name, func(t *testing.T) { test(t, wholePlace(t, 2)) })
	}
}

func TestFullDisk(t *testing.T) {
	p := wholePlace(t, 1)
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file "+strings.Repeat("x", 5000)), "wrote <nil>")
	hit(t)(p.Begin(Full, 1))
	if got := c.ask("write file " + strings.Repeat("x", 5000)); !strings.Contains(got, "no space left") {
		t.Errorf("on a full disk: %s", got)
	}
	hit(t)(p.End(Full, 1))
	expect(t, "with space again", c.ask("write file "+strings.Repeat("x", 5000)), "wrote <nil>")
	if p.Starved(1) != 0 { // this node says it to its client alone
		t.Errorf("starved %d times", p.Starved(1))
	}
}

// TestFrozenDisk: a write waits until the disk is thawed.
func TestFrozenDisk(t *testing.T) {
	p := wholePlace(t, 1)
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file words"), "wrote <nil>")
	hit(t)(p.Begin(Frozen, 1))
	if _, err := c.Write([]byte("write file more\n")); err != nil {
		t.Fatal(err)
	}
	for waiting(p.nodes[1].last().Process.Pid) == 0 {
		time.Sleep(time.Millisecond)
	}
	expect(t, "another connection meanwhile", meet(t, p, 1).ask("say yes"), "yes")
	if hits := hit(t)(p.End(Frozen, 1)); hits == 0 {
		t.Error("nobody waited")
	}
	expect(t, "the write", c.hear(), "wrote <nil>")
}

// TestFailingDisk: a sync fails, and what was synced before is there when the disk is mended.
func TestFailingDisk(t *testing.T) {
	p := wholePlace(t, 1)
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file words"), "wrote <nil>")
	hit(t)(p.Begin(Failing, 1))
	if got := c.ask("write file more"); !strings.Contains(got, "input/output error") {
		t.Errorf("on a failing disk: %s", got)
	}
	hit(t)(p.End(Failing, 1))
	killed(t, p)
	expect(t, "on the mended disk", begin(t, p, 1).ask("write new words"), "wrote <nil>")
	look(t, p, func(dir string) error {
		b, err := os.ReadFile(filepath.Join(dir, "file"))
		if !strings.HasPrefix(string(b), "words") {
			t.Errorf("the file holds %q", b)
		}
		return err
	})
}

// TestPowerLoss: what was synced is there afterwards, what was not is gone, and the node's peers
// hear nothing of it.
func TestPowerLoss(t *testing.T) {
	p := wholePlace(t, 1)
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file words"), "wrote <nil>")
	hit(t)(p.Begin(Dark, 1))
	if err := p.Start(1, os.Args[0]); !errors.Is(err, ErrDiskState) {
		t.Errorf("started without power: %v", err)
	}
	done(t, c.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
	if got := c.hear(); !strings.Contains(got, "timeout") {
		t.Errorf("the old connection: %s, want silence", got)
	}
	done(t, c.SetReadDeadline(time.Time{}))
	if hits := hit(t)(p.End(Dark, 1)); hits != 1 {
		t.Errorf("%d nodes have lost what was not synced", hits)
	}
	if got := c.hear(); !strings.Contains(got, "EOF") && !strings.Contains(got, "reset") {
		t.Errorf("the old connection: %s, want its end", got)
	}
	next := begin(t, p, 1)
	expect(t, "write", next.ask("write file more"), "wrote <nil>")
	look(t, p, func(dir string) error {
		b, err := os.ReadFile(filepath.Join(dir, "file"))
		expect(t, "the file", string(b), "wordsmore")
		return err
	})
}

// TestPowerLossOfAHangingDisk: what waited for the disk when the power went never gets there,
// although the disk is thawed for that.
func TestPowerLossOfAHangingDisk(t *testing.T) {
	p := wholePlace(t, 1)
	c := begin(t, p, 1)
	expect(t, "write", c.ask("write file words"), "wrote <nil>")
	hit(t)(p.Begin(Frozen, 1))
	if _, err := c.Write([]byte("write file more\n")); err != nil {
		t.Fatal(err)
	}
	for waiting(p.nodes[1].last().Process.Pid) == 0 {
		time.Sleep(time.Millisecond)
	}
	hit(t)(p.Begin(Dark, 1))
	hit(t)(p.End(Dark, 1))
	if got := p.Output(1); !strings.Contains(got, "wrote words") || strings.Contains(got, "wrote more") {
		t.Errorf("the node went on when the disk was thawed: %q", got)
	}
	look(t, p, func(dir string) error {
		b, err := os.ReadFile(filepath.Join(dir, "file"))
		expect(t, "the file", string(b), "words")
		return err
	})
}

// leaveAll is a run that is killed: with a process of a node that waits for a frozen disk.
func leaveAll(args []string) error {
	p, err := New(Options{Nodes: 2, Dir: args[0], DiskBytes: 32 << 20})
	if err != nil || p.Missing() != nil {
		return errors.Join(err, p.Missing())
	}
	_, clients := p.Listen(1)
	if err := p.Start(1, os.Args[0], "node", p.Dir(1), clients); err != nil {
		return err
	}
	c, err := net.Dial("tcp", clients)
	for err != nil {
		c, err = net.Dial("tcp", clients)
	}
	if _, err := p.Begin(Frozen, 1); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(c, "write file words"); err != nil {
		return err
	}
	pid := p.nodes[1].last().Process.Pid
	for waiting(pid) == 0 {
		time.Sleep(time.Millisecond)
	}
	fmt.Println(pid)
	select {}
}

// TestKilledRun: the disks and processes of a killed run end by themselves, and the next run
// removes the files.
func TestKilledRun(t *testing.T) {
	wholePlace(t, 1)
	dir := testenv.DiskDir(t)
	c := exec.Command(os.Args[0], "run", dir)
	out, err := c.StdoutPipe()
	done(t, err)
	done(t, c.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	pid := 0
	if _, scanErr := fmt.Sscan(line, &pid); err != nil || scanErr != nil {
		_ = c.Process.Kill()
		t.Fatalf("the run says %q, %v", line, errors.Join(err, c.Wait()))
	}
	done(t, c.Process.Kill())
	_ = c.Wait() // killed
	for mounted := true; mounted; time.Sleep(time.Millisecond) {
		mounts, err := os.ReadFile("/proc/mounts")
		done(t, err)
		mounted = strings.Contains(string(mounts), dir)
	}
	p, err := New(Options{Nodes: 1, Dir: dir, Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 {
		t.Errorf("%v is there, %v, want the new run's directory alone", entries, err)
	}
	done(t, p.Close())
	if _, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); err == nil { // one that has ended and is not awaited yet has none
		t.Errorf("process %d is left", pid)
	}
}
