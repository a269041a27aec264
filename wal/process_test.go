package wal

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
)

// helperMain is the other process. "try BACKEND DIR" opens the log and exits with 0, or with 3 and
// the error if it is locked. "write BACKEND DIR N SIZE" writes N frames one after the other and
// prints "acked N", or the error that stopped the log; another argument disables new segments.
// "reclaim BACKEND DIR N SIZE" also purges all but the newest frames, while a second group keeps
// its own. Both wait for the log's background work; for this, "reclaim" may write more than N
// frames. "burst" is "write" with several frames at a time, whose syncs go through io_uring where
// there is one.
func helperMain(args []string) int {
	cfg := testConfig(args[2])
	backend, writes, _ := strings.Cut(args[1], ",")
	cfg.Backend, cfg.Writes = Backend(backend), WriteMode(writes)
	if len(args) > 5 {
		cfg.SegmentBytes = SegmentBytesDefault
	}
	l, err := Open(cfg)
	if err != nil {
		fmt.Println("open:", err)
		if errors.Is(err, vfs.ErrLocked) {
			return 3
		}
		return 1
	}
	if os.Getenv(noRingVariable) != "" {
		l.syncer.beside.NoRing = true
	}
	if args[0] != "try" {
		if err := helperWrite(l, args[3], args[4], args[0]); err != nil {
			fmt.Println("error:", err)
		}
	}
	if err := l.Close(); err != nil {
		fmt.Println("close:", err)
		return 1
	}
	return 0
}

const burstFrames = 4

func helperWrite(l *Log, count, size, mode string) error {
	reclaim := mode == "reclaim"
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	bytes, err := strconv.Atoi(size)
	if err != nil {
		return err
	}
	a := newAwaiter()
	g, state, err := l.Group(1, a.flushed)
	if err != nil {
		return err
	}
	p := promises{id: 1, term: 1, states: []groupState{{}}, at: map[uint64]int{}, group: g}
	p.states[0].base, p.states[0].entries = state.Base, make([]codec.Entry, len(state.Frames)) // one entry per frame
	if reclaim {
		held, state, err := l.Group(2, func(uint64, error) {})
		if err != nil {
			return err
		}
		q := promises{id: 2, term: 1, states: []groupState{{}}, at: map[uint64]int{}, group: held}
		for range 3 - len(state.Frames) {
			q.append(2, 300)
		}
	}
	for i := 0; i < n || reclaim && l.Stats().ReclaimedSegments < 8; i++ {
		p.append(1, bytes)
		if mode == "burst" && i%burstFrames != burstFrames-1 {
			continue
		}
		if reclaim && i%8 == 7 {
			p.purge(4)
		}
		if err := a.wait(p.seq); err != nil {
			return err
		}
		fmt.Println("acked", p.last())
		p.states = p.states[len(p.states)-1:]
		p.at[p.seq] = 0
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for l.cfg.Backend == BackendDirect && l.Stats().SpareSegments == 0 {
		<-tick.C
	}
	return nil
}

func helper(p place, do string, args ...string) *exec.Cmd {
	return exec.Command(os.Args[0], append([]string{helperFlag, do, string(p.cfg.Backend) + "," + string(p.cfg.Writes), p.cfg.Dir}, args...)...)
}

const noRingVariable = "MILLRACE_TEST_NO_RING"

// withoutRing makes a helper use plain calls, as where io_uring is missing, since strace does not
// see into a ring.
func withoutRing(cmd *exec.Cmd) *exec.Cmd {
	cmd.Env = append(os.Environ(), noRingVariable+"=1")
	return cmd
}

// eachOnDisk runs a test with each backend on the real file system.
func eachOnDisk(t *testing.T, test func(t *testing.T, p place)) {
	for _, p := range diskPlaces(t) {
		if p.fs == (vfs.OS{}) {
			t.Run(p.name, func(t *testing.T) { test(t, p) })
		}
	}
}

// acked returns the number of entries that a helper reported as durable.
func acked(out []byte) (n int) {
	for s := bufio.NewScanner(bytes.NewReader(out)); s.Scan(); {
		if rest, ok := strings.CutPrefix(s.Text(), "acked "); ok {
			n, _ = strconv.Atoi(rest)
		}
	}
	return n
}

// Deleting the LOCK file does not help.
func TestSecondOpeningWithoutTheLockFileIsRefused(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		if runtime.GOOS == "windows" && p.fs == (vfs.OS{}) {
			t.Skip("SKIPPED: only Unix can delete a locked file")
		}
		t.Parallel()
		l := p.mustOpen(t)
		for range 2 { // in a new directory, and in an existing one
			remove(t, p, filepath.Join(p.cfg.Dir, lockName))
			if err := p.openLocked(t); !errors.Is(err, vfs.ErrLocked) || !strings.Contains(err.Error(), p.cfg.Dir) {
				t.Fatalf("opened twice: %v", err)
			}
			mustClose(t, l)
			l = p.mustOpen(t)
		}
		mustClose(t, l)
	})
}

// openLocked tries to open a log that is in use. Its wait for the lock passes in virtual time.
func (p place) openLocked(t *testing.T) (err error) {
	synctest.Test(t, func(t *testing.T) {
		var l *Log
		if l, err = p.open(); err == nil {
			mustClose(t, l)
		}
	})
	return err
}

// Only one log can be open in a directory, in the same or another process.
func TestSecondProcessIsRefused(t *testing.T) {
	t.Parallel()
	p := places(t)[0]
	l := p.mustOpen(t)
	if err := p.openLocked(t); !errors.Is(err, vfs.ErrLocked) || !strings.Contains(err.Error(), p.cfg.Dir) {
		t.Fatalf("opened twice in one process: %v", err)
	}
	before := p.image(t)
	out, err := helper(p, "try").CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 3 || !strings.Contains(string(out), p.cfg.Dir) {
		t.Fatalf("second process: %v, %s", err, out)
	}
	after := p.image(t)
	for _, i := range []image{before, after} {
		delete(i, filepath.Join(p.cfg.Dir, hintName)) // the other log can write it at any time
	}
	if err := before.equal(after); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
	if out, err := helper(p, "try").CombinedOutput(); err != nil {
		t.Fatalf("after close: %v, %s", err, out)
	}
}

// Kill a process repeatedly. No acknowledged write is lost, and its lock is gone at once.
func TestKilledProcessLosesNothing(t *testing.T) {
	t.Parallel()
	eachOnDisk(t, killedProcessLosesNothing)
}

func killedProcessLosesNothing(t *testing.T, p place) {
	told := 0
	for round := range testenv.Pick(4, 8) {
		cmd := helper(p, []string{"write", "burst"}[round%2], "100000", "100")
		pipe, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		r := bufio.NewReader(pipe)
		for range 5 + 17*round {
			line, err := r.ReadString('\n')
			if err != nil || !strings.HasPrefix(line, "acked ") {
				t.Fatalf("helper prints %q (%v)", line, err)
			}
			told = acked([]byte(line))
		}
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		rest, _ := io.ReadAll(r)
		_ = cmd.Wait() // killed
		if whole := rest[:bytes.LastIndexByte(rest, '\n')+1]; acked(whole) > told {
			told = acked(whole)
		}
		l := p.mustOpen(t)
		state, entries := entriesOf(t, l, 1)
		if len(entries) < told || state.CleanClose {
			t.Fatalf("%d entries (clean %v), %d were acknowledged", len(entries), state.CleanClose, told)
		}
		for i, e := range entries {
			if want := payload(1, codec.LeaderID{Term: 1, Node: 3}, codec.Index(i)+1, 100); !bytes.Equal(e.Data, want) {
				t.Fatalf("entry %d holds %q", i+1, e.Data)
			}
		}
		mustClose(t, l)
	}
}

// The same with space reclamation. Purged entries are gone, others are not.
func TestKilledProcessLosesNothingWhileReclaiming(t *testing.T) {
	t.Parallel()
	eachOnDisk(t, killedProcessLosesNothingWhileReclaiming)
}

func killedProcessLosesNothingWhileReclaiming(t *testing.T, p place) {
	told, reclaimed := 0, false
	for round := range testenv.Pick(4, 8) {
		cmd := helper(p, "reclaim", "100000", "500")
		pipe, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		r := bufio.NewReader(pipe)
		for range 40 + 17*round {
			line, err := r.ReadString('\n')
			if err != nil || !strings.HasPrefix(line, "acked ") {
				t.Fatalf("helper prints %q (%v)", line, err)
			}
			told = acked([]byte(line))
		}
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		rest, _ := io.ReadAll(r)
		_ = cmd.Wait() // killed
		if whole := rest[:bytes.LastIndexByte(rest, '\n')+1]; acked(whole) > told {
			told = acked(whole)
		}
		reclaimed = reclaimed || p.segments(t)[0] != segmentName(p.folder(), 1)
		l := p.mustOpen(t)
		state, entries := entriesOf(t, l, 1)
		if last := state.Base.ID.Index + codec.Index(len(entries)); int(last) < told || len(entries) > 24 {
			t.Fatalf("entries %d to %d, %d were acknowledged", state.Base.ID.Index+1, last, told)
		}
		_, held := entriesOf(t, l, 2)
		if len(held) != 6 {
			t.Fatalf("%d entries of the group that holds on, want 6", len(held))
		}
		for _, e := range append(entries, held...) {
			id, size := codec.GroupID(1), 500
			if len(e.Data) == 300 {
				id, size = 2, 300
			}
			if want := payload(id, codec.LeaderID{Term: 1, Node: 3}, e.ID.Index, size); !bytes.Equal(e.Data, want) {
				t.Fatalf("entry %v holds %q", e.ID, e.Data)
			}
		}
		mustClose(t, l)
	}
	if !reclaimed {
		t.Fatal("no file went")
	}
}

func needStrace(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("SKIPPED: strace is not installed, the log's system calls can't be watched")
	}
	if out, err := exec.Command("strace", "-f", "-o", "/dev/null", "true").CombinedOutput(); err != nil {
		t.Skipf("SKIPPED: strace does not work here: %v %s", err, out)
	}
}

// The log syncs the newest segment before each acknowledgement, and the directory after each new
// segment, but nothing else.
func TestStraceSyncsBeforeEachAck(t *testing.T) {
	t.Parallel()
	needStrace(t)
	eachOnDisk(t, straceSyncsBeforeEachAck)
}

func straceSyncsBeforeEachAck(t *testing.T, p place) {
	trace := filepath.Join(t.TempDir(), "trace")
	cmd := withoutRing(helper(p, "write", "30", "400"))
	cmd.Args = append([]string{"strace", "-f", "-y", "-s", "64", "-o", trace, "-e", "trace=openat,write,fsync,fdatasync,rename,renameat,renameat2"}, cmd.Args...)
	cmd.Path, _ = exec.LookPath("strace")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	syncOf := regexp.MustCompile(`(?:fsync|fdatasync)\(\d+<([^>]*)>`)
	ackOf := regexp.MustCompile(`write\(1<.*"acked (\d+)`)
	created := regexp.MustCompile(`openat\(.*"[^"]*/wal/\d{20}", O_RDWR\|O_CREAT\|O_TRUNC|rename(?:at2?)?\(.*"[^"]*/wal/\d{20}"`)
	segmentSyncs, folderSyncs, acks, rolls, spares := 0, 0, 0, 0, 0
	// A segment may begin before the last write of the one before is acknowledged, so its name
	// matters only once it is used.
	sinceAck, folderDue, used := 0, false, false
	for line := range strings.SplitSeq(string(b), "\n") {
		if m := syncOf.FindStringSubmatch(line); m != nil {
			switch {
			case m[1] == p.folder():
				folderSyncs++
				folderDue = false
			case strings.HasPrefix(filepath.Base(m[1]), sparePrefix):
				spares++
			case filepath.Dir(m[1]) == p.folder():
				segmentSyncs++
				sinceAck++
				used = true
			}
		}
		if created.MatchString(line) {
			rolls++
			folderDue, used = true, false
		}
		if ackOf.MatchString(line) {
			acks++
			if sinceAck == 0 || (folderDue && used) {
				t.Fatalf("%q: %d syncs of a segment since the one before, folder still to be synced: %v", line, sinceAck, folderDue)
			}
			sinceAck = 0
		}
	}
	if acks != 30 || rolls < 3 {
		t.Fatalf("%d acks and %d rolls seen, want 30 and 3", acks, rolls)
	}
	if direct := p.cfg.Backend == BackendDirect; direct != (spares > 0) {
		t.Errorf("%d files were prepared", spares)
	}
	want := 1 + 30 + 1 // one per batch: open record, 30 writes, seal
	if p.cfg.Backend == BackendTidwall {
		want += rolls + 1 // for each new segment, and when it closes
	}
	if segmentSyncs != want {
		t.Errorf("%d syncs of segments, want %d", segmentSyncs, want)
	}
	if want := 1 + rolls; folderSyncs != want {
		t.Errorf("%d syncs of the folder, want %d", folderSyncs, want)
	}
}

// Make one sync or write fail on a real disk, although later ones would succeed. The log stops and
// acknowledges nothing more. After a restart no acknowledged write is missing.
func TestStraceOneFaultPoisons(t *testing.T) {
	t.Parallel()
	needStrace(t)
	for _, fault := range []struct {
		backend int // index into places
		call    string
		err     error
		when    int // strace counts calls per thread; with 400 writes, one thread gets there
	}{
		{0, "fdatasync", syscall.EIO, 4}, {0, "fdatasync", syscall.EIO, 9}, {0, "write", syscall.ENOSPC, 3}, {0, "write", syscall.ENOSPC, 6},
		{2, "fdatasync", syscall.EIO, 4}, {2, "fdatasync", syscall.EIO, 9}, {2, "pwrite64", syscall.ENOSPC, 20}, {2, "pwrite64", syscall.ENOSPC, 26},
		{4, "fdatasync", syscall.EIO, 4}, {4, "pwrite64", syscall.EIO, 20}, {4, "pwrite64", syscall.ENOSPC, 26},
	} {
		name := map[error]string{syscall.EIO: "EIO", syscall.ENOSPC: "ENOSPC"}[fault.err]
		t.Run(fmt.Sprintf("%s-%s-%d", fault.call, name, fault.when), func(t *testing.T) {
			p := diskPlaces(t)[fault.backend]
			if out, err := helper(p, "write", "1", "10").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			stays := ""
			if fault.err == syscall.ENOSPC {
				stays = "+" // the log survives a single error by deleting spare files
			}
			cmd := withoutRing(helper(p, "write", "400", "1", "one segment"))
			cmd.Args = append([]string{"strace", "-f", "-o", "/dev/null", "-P", segmentName(p.folder(), 1), "-e", "trace=" + fault.call,
				"-e", fmt.Sprintf("inject=%s:error=%s:when=%d%s", fault.call, name, fault.when, stays)}, cmd.Args...)
			cmd.Path, _ = exec.LookPath("strace")
			out, err := cmd.CombinedOutput()
			if err == nil || !strings.Contains(string(out), fault.err.Error()) || !strings.Contains(string(out), ErrPoisoned.Error()) {
				t.Fatalf("fault was not reported: %v, %s", err, out)
			}
			told := max(1, acked(out))
			if told > 400 {
				t.Fatalf("%d acknowledged", told)
			}
			l := p.mustOpen(t)
			defer mustClose(t, l)
			state, entries := entriesOf(t, l, 1)
			if len(entries) < told || len(entries) > told+2 || state.CleanClose {
				t.Fatalf("%d entries (clean %v), %d were acknowledged", len(entries), state.CleanClose, told)
			}
		})
	}
}

// Moved records are synced before the mark is written, the mark and its name before the first file
// is deleted, and the directory after the last one. The oldest file goes first.
func TestStraceReclaimsInOrder(t *testing.T) {
	t.Parallel()
	needStrace(t)
	eachOnDisk(t, straceReclaimsInOrder)
}

func straceReclaimsInOrder(t *testing.T, p place) {
	trace := filepath.Join(t.TempDir(), "trace")
	cmd := helper(p, "reclaim", "100", "700")
	cmd.Args = append([]string{"strace", "-f", "-y", "-s", "64", "-o", trace, "-e", "trace=openat,fsync,fdatasync,rename,renameat,unlink,unlinkat"}, cmd.Args...)
	cmd.Path, _ = exec.LookPath("strace")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	mark := filepath.Join(p.cfg.Dir, markName)
	synced := func(line, name string) bool {
		return strings.Contains(line, "sync(") && strings.Contains(line, "<"+name+">")
	}
	unlinked := regexp.MustCompile(`(?:unlink|rename)(?:at)?\([^"]*"([^"]*/wal/\d{20})"`) // renamed for reuse
	const (
		idle = iota
		written
		renamed
		durable
		unlinking
	)
	state, files, last, folderDue := idle, 0, "", false
	for line := range strings.SplitSeq(string(b), "\n") {
		was := state
		switch m := unlinked.FindStringSubmatch(line); {
		case synced(line, mark+tempSuffix):
			if state = written; folderDue {
				t.Fatalf("%q: the folder is not synced after the files went", line)
			}
		case strings.Contains(line, "rename") && strings.Contains(line, `"`+mark+`"`):
			if state = renamed; was != written {
				t.Fatalf("%q: the mark's bytes are not synced", line)
			}
		case synced(line, p.cfg.Dir) && state == renamed:
			state = durable
		case m != nil:
			files++
			if state, folderDue = unlinking, true; was != durable && was != unlinking || m[1] <= last {
				t.Fatalf("%q: after %s, in state %d", line, last, was)
			}
			last = m[1]
		case synced(line, p.folder()):
			folderDue = false
		}
	}
	if files < 5 || folderDue {
		t.Fatalf("%d files went, folder still to be synced: %v", files, folderDue)
	}
}

// Each acknowledgement of a burst follows a sync, also where io_uring is missing or fails.
func TestStraceSyncsWithoutIOUring(t *testing.T) {
	t.Parallel()
	needStrace(t)
	for _, fault := range []string{"io_uring_setup:error=ENOSYS", "io_uring_enter:error=EAGAIN"} {
		t.Run(fault, func(t *testing.T) {
			eachOnDisk(t, func(t *testing.T, p place) { straceSyncsWithout(t, p, fault) })
		})
	}
}

func straceSyncsWithout(t *testing.T, p place, fault string) {
	trace := filepath.Join(t.TempDir(), "trace")
	burst := helper(p, "burst", "400", "100", "one segment")
	args := []string{"-f", "-y", "-o", trace, "-e", "trace=write,fdatasync,io_uring_setup,io_uring_enter", "-e", "inject=" + fault}
	if out, err := exec.Command("strace", append(args, burst.Args...)...).CombinedOutput(); err != nil || acked(out) != 400 {
		t.Fatalf("%v: %s", err, out)
	}
	calls, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	sync := regexp.MustCompile(`fdatasync\(\d+<[^>]*/wal/\d{20}>`)
	parts := bytes.Split(calls, []byte(`"acked `))
	for i, before := range parts[:len(parts)-1] {
		if !sync.Match(before) {
			t.Fatalf("no sync before acknowledgement %d", i+1)
		}
	}
	if !bytes.Contains(calls, []byte("(INJECTED)")) {
		t.Skip("SKIPPED: the log does not use io_uring here, so only its plain syncs were seen")
	}
}
