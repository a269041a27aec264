package testbed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Fault is a fault of one node. The results of [Testbed.Begin] and [Testbed.End] add up to its
// hits: the number of times that it actually affected something.
type Fault struct {
	what  string // the action, for error messages
	begin func(*Testbed, *node) (hits int, err error)
	end   func(*Testbed, *node) (hits int, err error) // nil if restarting the node ends the fault
	alone bool                                        // affects only the process; needs no disk
}

// Process faults send a signal without waiting for its effect. They count one hit if the process
// was running.
var (
	Killed     = &Fault{what: "kill", begin: signal(os.Kill), alone: true}
	Terminated = &Fault{what: "terminate", begin: signal(terminate), alone: true}
	Halted     = &Fault{what: "halt", begin: signal(halt), alone: true, end: func(b *Testbed, n *node) (int, error) {
		_, err := signal(resume)(b, n)
		return 0, err
	}}
)

// Faults of disks.
var (
	// Full takes up all free space. Each ENOSPC error in the node's output counts as a hit.
	Full = &Fault{
		what:  "fill the disk of",
		begin: func(_ *Testbed, n *node) (int, error) { return -n.output.Times(full), n.disk.fill() },
		end:   func(_ *Testbed, n *node) (int, error) { return n.output.Times(full), n.disk.free() },
	}
	// Frozen blocks writes but not reads. The disk is also thawed if the testbed's process exits.
	// Each thread of the node that is blocked on the disk when the fault ends counts as a hit.
	Frozen = &Fault{
		what:  "freeze the disk of",
		begin: func(_ *Testbed, n *node) (int, error) { return 0, n.disk.freeze() },
		end: func(_ *Testbed, n *node) (hits int, err error) {
			if n.disk.hangs() && n.runs() {
				hits = waiting(n.process.Process.Pid)
			}
			return hits, n.disk.thaw()
		},
	}
	// Failing makes reads and writes return an I/O error. Existing data is kept and later writes
	// are lost. The file system may turn read-only, so it is remounted before the node restarts.
	// Each EIO error in the node's output counts as a hit.
	Failing = &Fault{
		what:  "break the disk of",
		begin: func(_ *Testbed, n *node) (int, error) { return -n.output.Times(failed), n.disk.fail() },
		end:   func(_ *Testbed, n *node) (int, error) { return n.output.Times(failed), n.disk.mend() },
	}
	// Dark simulates a power loss: the node's connections go silent, unsynced data is lost, and its
	// process is killed. The node is disconnected before its disk stops, so that no later
	// acknowledgement gets out. Writes that are blocked on a frozen disk are lost. The caller must
	// restart the process after ending the fault.
	Dark = &Fault{what: "cut the power of", begin: (*Testbed).powerOff, end: (*Testbed).powerOn}
)

// on calls f with the node's lock held, and adds the action and the node's number to its error.
func (b *Testbed) on(number int, what string, f func(n *node) (int, error)) (hits int, err error) {
	n := b.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if hits, err = f(n); err != nil {
		err = fmt.Errorf("%s node %d: %w", what, number, err)
	}
	return hits, err
}

// Begin injects a fault. It can fail with [ErrCantTry], [ErrDiskState] or an operating system
// error.
func (b *Testbed) Begin(f *Fault, number int) (hits int, err error) {
	return b.on(number, f.what, func(n *node) (int, error) {
		switch {
		case f.alone:
			return f.begin(b, n)
		case n.disk == nil:
			return 0, ErrCantTry
		case n.off:
			return 0, ErrDiskState
		}
		n.excuse()
		return f.begin(b, n)
	})
}

// End ends a fault.
func (b *Testbed) End(f *Fault, number int) (hits int, err error) {
	return b.on(number, "no longer "+f.what, func(n *node) (int, error) {
		if f.end == nil {
			return 0, nil
		}
		if n.disk == nil && !f.alone {
			return 0, ErrCantTry
		}
		return f.end(b, n)
	})
}

// signal returns a function that sends s to a node's process, and counts one hit if it was running.
func signal(s os.Signal) func(*Testbed, *node) (int, error) {
	return func(_ *Testbed, n *node) (int, error) {
		if s == nil {
			return 0, ErrCantTry
		}
		if !n.runs() {
			return 0, nil
		}
		if s != halt && s != resume {
			n.excuse()
		}
		switch err := n.process.Process.Signal(s); {
		case errors.Is(err, os.ErrProcessDone):
			return 0, nil
		case err != nil:
			return 0, err
		}
		return 1, nil
	}
}

// Starved returns how many times the node has logged that its disk is full.
func (b *Testbed) Starved(number int) int { return b.nodes[number].output.Times(full) }

func (b *Testbed) powerOff(n *node) (hits int, err error) {
	n.off, n.ran = true, n.runs()
	b.network.power(n.number, false)
	if n.disk.hangs() && n.ran {
		// Kill the process first, or it would resume and sync when the disk is thawed.
		_ = n.process.Process.Kill()
	}
	err = errors.Join(n.disk.thaw(), n.disk.cut())
	n.kill()
	return 0, err
}

func (b *Testbed) powerOn(n *node) (hits int, err error) {
	if !n.off {
		return 0, nil
	}
	took, err := n.disk.restore()
	if err != nil {
		return 0, err
	}
	n.off = false
	b.network.power(n.number, true)
	if took && n.ran {
		hits = 1
	}
	return hits, nil
}

// whileDown runs a function on a stopped node's files.
func (b *Testbed) whileDown(number int, what string, f func(n *node) error) error {
	_, err := b.on(number, what, func(n *node) (int, error) {
		switch {
		case n.runs():
			return 0, ErrRunning
		case n.off || n.disk != nil && n.disk.hangs():
			return 0, ErrDiskState
		}
		return 0, f(n)
	})
	return err
}

// Clear removes all files of a stopped node, as if its disk were new.
func (b *Testbed) Clear(number int) error {
	return b.whileDown(number, "clear the disk of", func(n *node) error {
		files, err := os.ReadDir(n.dir)
		for _, f := range files {
			err = errors.Join(err, os.RemoveAll(filepath.Join(n.dir, f.Name())))
		}
		n.damaged = n.damaged && err != nil
		return err
	})
}

// flipTries bounds the search for a byte: files may be empty or have unused space.
const flipTries = 1000

// Flip corrupts a random byte in one of a stopped node's files, and returns the path and offset.
// The path, relative to the node's directory, matches pattern (see [filepath.Match]). Zero bytes
// are skipped, since they may be unused space.
func (b *Testbed) Flip(number int, pattern string, random *rand.Rand) (name string, offset int, err error) {
	err = b.whileDown(number, "flip a byte of", func(n *node) error {
		files, err := filepath.Glob(filepath.Join(n.dir, pattern))
		for range flipTries {
			if err != nil || len(files) == 0 {
				break
			}
			name = files[random.IntN(len(files))]
			data, _ := os.ReadFile(name) // it may be a directory
			if offset = random.IntN(len(data) + 1); offset < len(data) && data[offset] != 0 {
				data[offset] ^= byte(1 + random.IntN(255))
				n.damaged = true
				return os.WriteFile(name, data, 0)
			}
		}
		return errors.Join(err, fmt.Errorf("no byte to flip in %q", pattern))
	})
	return strings.TrimPrefix(name, b.Dir(number)+string(filepath.Separator)), offset, err
}

// copier copies directories as operators do: with modes, times, links and attributes.
const copier = "cp"

// CanBackUp returns an error that wraps [ErrCantTry] if backups are impossible. Ask before stopping
// a node for one.
func (b *Testbed) CanBackUp() error {
	if _, err := exec.LookPath(copier); err != nil {
		return fmt.Errorf("backups: %w: needs the program %s", ErrCantTry, copier)
	}
	return nil
}

func (b *Testbed) backup(number int) string {
	return filepath.Join(b.Folder(), fmt.Sprint("backup-", number))
}

// Backup copies a stopped node's data directory and replaces any earlier copy.
func (b *Testbed) Backup(number int) error {
	return b.whileDown(number, "back up", func(n *node) error { return duplicate(n.dir, b.backup(number)) })
}

// BackupRunning is [Testbed.Backup] for a node that goes on running. Its process is halted during
// the copy, which then shows one moment, like the snapshot of a volume.
func (b *Testbed) BackupRunning(number int) error {
	if _, err := b.Begin(Halted, number); err != nil {
		return err
	}
	_, err := b.on(number, "back up", func(n *node) (int, error) { return 0, duplicate(n.dir, b.backup(number)) })
	_, resumeErr := b.End(Halted, number)
	return errors.Join(err, resumeErr)
}

// Restore replaces a stopped node's data with its backup and syncs it. The node may refuse to run
// on that data, so until [Testbed.Clear] is called, [Testbed.Ends] does not report its exits as
// unexpected.
func (b *Testbed) Restore(number int) error {
	return b.whileDown(number, "restore", func(n *node) error {
		if _, err := os.Stat(b.backup(number)); err != nil {
			return err
		}
		n.damaged = true
		err := duplicate(b.backup(number), n.dir)
		if err == nil && n.disk != nil {
			err = n.disk.flush()
		}
		return err
	})
}

func duplicate(from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if out, err := exec.Command(copier, "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("%s -a %s %s: %w: %s", copier, from, to, err, strings.TrimSpace(string(out)))
	}
	return nil
}
