package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/loopdisk"
)

// tryDisks returns the reason why nodes can't have their own disks.
func tryDisks() error {
	if why := loopdisk.Missing(); why != "" {
		return errors.New(why)
	}
	if _, err := exec.LookPath("fsfreeze"); err != nil {
		return errors.New("needs the program fsfreeze")
	}
	dir, err := os.MkdirTemp("", "disk-")
	if err != nil {
		return err
	}
	d, err := newDisk(filepath.Join(dir, "try"), 16<<20)
	if err == nil {
		err = d.close()
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// ext4 is a node's disk.
//
// Owner: the holder of the node's mu.
type ext4 struct {
	*loopdisk.Disk
	doubted bool // has failed since it was mounted, and needs a remount
	frozen  bool
	keeper  *exec.Cmd // runs keepScript
}

// keepScript thaws and unmounts a disk when its standard input is closed, so that the disk is
// cleaned up even if this process is killed.
const keepScript = `trap "" HUP INT TERM PIPE; read end; fsfreeze -u "$1"; umount -l "$1"`

func newDisk(dir string, bytes int64) (disk, error) {
	made, err := loopdisk.Make(dir+".img", dir, bytes)
	if err != nil {
		return nil, err
	}
	d := &ext4{Disk: made, keeper: exec.Command("sh", "-c", keepScript, "sh", dir)}
	d.keeper.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err = d.keeper.StdinPipe(); err == nil {
		err = d.keeper.Start()
	}
	if err == nil {
		err = d.Mount()
	}
	return d, err
}

func (d *ext4) ready() error {
	if !d.doubted {
		return nil
	}
	d.doubted = false
	return errors.Join(d.Unmount(), d.Mount())
}

func (d *ext4) ballast() string { return filepath.Join(d.Dir, "ballast") }

// fill reserves the free space in ever smaller pieces.
func (d *ext4) fill() error {
	f, err := os.OpenFile(d.ballast(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	var free unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &free); err != nil {
		return err
	}
	for piece := int64(free.Bavail) * int64(free.Frsize); piece >= int64(free.Bsize); {
		info, err := f.Stat()
		if err == nil {
			err = unix.Fallocate(int(f.Fd()), 0, info.Size(), piece)
		}
		if errors.Is(err, unix.ENOSPC) {
			piece /= 2
		} else if err != nil {
			return err
		}
	}
	return f.Sync() // the ballast file must survive a power loss
}

func (d *ext4) free() error {
	err := os.Remove(d.ballast())
	if err == nil {
		err = d.flush() // the space is only freed once the journal is committed
	}
	return err
}

func (d *ext4) flush() error {
	dir, err := d.Open()
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

func (d *ext4) hangs() bool { return d.frozen }

// The Linux ioctl requests FIFREEZE and FITHAW.
const freeze, thaw = 0xc0045877, 0xc0045878

func (d *ext4) freeze() error {
	err := d.order(freeze)
	d.frozen = err == nil
	return err
}

func (d *ext4) thaw() error {
	if !d.frozen {
		return nil
	}
	d.frozen = false
	return d.order(thaw)
}

func (d *ext4) order(request uint) error {
	dir, err := d.Open()
	if err != nil {
		return err
	}
	return errors.Join(unix.IoctlSetInt(int(dir.Fd()), request, 0), dir.Close())
}

// brokenBytes is the remaining size of the loop device of a failing disk: the kernel refuses access
// beyond it.
const brokenBytes = 4096

func (d *ext4) fail() error {
	d.doubted = true
	return d.limit(brokenBytes)
}

func (d *ext4) mend() error { return d.limit(0) }

// limit sets the size of the loop device; 0 restores the size of its backing file.
func (d *ext4) limit(bytes uint64) error {
	devices, err := exec.Command("losetup", "--noheadings", "--output", "NAME", "--associated", d.File).Output()
	if err != nil {
		return fmt.Errorf("losetup: %w", err)
	}
	device, err := os.OpenFile(strings.TrimSpace(string(devices)), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	if err == nil {
		info.Sizelimit = bytes
		err = unix.IoctlLoopSetStatus64(int(device.Fd()), info)
	}
	return errors.Join(err, device.Close())
}

func (d *ext4) cut() error { return d.Cut() }

func (d *ext4) restore() (took bool, err error) {
	if err = d.PowerOn(); errors.Is(err, loopdisk.ErrNothingTaken) {
		return false, nil
	}
	return err == nil, err
}

func (d *ext4) close() error {
	err := d.Unmount()
	if d.keeper.Process != nil {
		_ = d.keeper.Process.Kill()
		_ = d.keeper.Wait() // only reports that it was killed
	}
	return err
}

// waiting returns the number of threads of a process that wait for a disk.
func waiting(pid int) (n int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, name := range threads {
		text, _ := os.ReadFile(name) // the thread may have exited
		if _, state, ok := strings.Cut(string(text), ") "); ok && strings.HasPrefix(state, "D") {
			n++
		}
	}
	return n
}
