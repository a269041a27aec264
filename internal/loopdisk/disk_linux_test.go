//go:build root

package loopdisk_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/loopdisk"
	"github.com/millrace/millrace/internal/loopdisk/disktest"
)

// TestCut: synced data survives a power cut, and the disk is writable again afterwards.
func TestCut(t *testing.T) {
	d := disktest.New(t, t.TempDir(), "disk", 16<<20)
	for _, name := range []string{"first", "second"} {
		f, err := os.Create(filepath.Join(d.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if _, err = f.WriteString(name); err == nil {
			err = f.Sync()
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Cut(); err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString("more"); err == nil {
			t.Error("a disk without power accepts writes")
		}
		_ = f.Close()
		if err := d.PowerOn(); err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(f.Name()); err != nil || string(b) != name {
			t.Errorf("%s holds %q, %v", f.Name(), b, err)
		}
	}
}

// TestCutRefusesTheFileSystemBelow: a disk that isn't mounted can't be cut, because that would hit
// the file system below it, here another test disk.
func TestCutRefusesTheFileSystemBelow(t *testing.T) {
	below := disktest.New(t, t.TempDir(), "disk", 16<<20)
	d := &loopdisk.Disk{File: filepath.Join(below.Dir, "none.img"), Dir: below.Dir}
	if err := os.WriteFile(d.File, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := d.Cut(); err == nil || !strings.Contains(err.Error(), "not mounted") {
		t.Errorf("the cut returns %v, want a refusal", err)
	}
}

// TestPowerOnBesideAnotherMountNamespace: a namespace that was created while the disk was mounted
// has a copy of that mount. The disk must get its power back all the same.
func TestPowerOnBesideAnotherMountNamespace(t *testing.T) {
	d := disktest.New(t, t.TempDir(), "disk", 16<<20)
	other := exec.Command("cat")
	other.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	input, err := other.StdinPipe()
	if err == nil {
		err = other.Start()
	}
	if err != nil {
		t.Skipf("needs a mount namespace: %v", err)
	}
	defer func() { _ = errors.Join(input.Close(), other.Wait()) }()

	if err := errors.Join(d.Cut(), d.PowerOn()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(d.Dir, "file"), []byte("data"), 0o600); err != nil {
		t.Error(err)
	}
}
