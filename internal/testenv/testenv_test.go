package testenv

import (
	"os"
	"strings"
	"testing"
)

func TestForms(t *testing.T) {
	for value, want := range map[string]string{"": "usual", "0": "usual", "1": "long"} {
		t.Setenv(longVariable, value)
		if got := Pick("usual", "long"); got != want {
			t.Errorf("%s=%s picks %s, want %s", longVariable, value, got, want)
		}
	}
	t.Setenv(longVariable, "yes")
	if err := prepare(); err == nil || !strings.Contains(err.Error(), "MILLRACE_LONG=yes: want 1") {
		t.Errorf("got %v, want an error that names the value", err)
	}
}

func TestChosenDirectoryIsKept(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	if err := keepFilesInMemory(); err != nil || os.Getenv("TMPDIR") != dir {
		t.Errorf("TMPDIR is %s, want %s: %v", os.Getenv("TMPDIR"), dir, err)
	}
}

func TestOnlyFilesOfDiskTestsStayOutOfMemory(t *testing.T) {
	if !isUsable(memoryDir) {
		t.Skip(memoryDir, "is missing, too small, or can't run programs")
	}
	t.Setenv("TMPDIR", "")
	if err := keepFilesInMemory(); err != nil || os.TempDir() != memoryDir {
		t.Fatalf("temporary files are in %s, want %s: %v", os.TempDir(), memoryDir, err)
	}
	if dir := DiskDir(t); strings.HasPrefix(dir, memoryDir) {
		t.Errorf("DiskDir is %s", dir)
	}
}
