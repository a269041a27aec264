package hosts

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

func TestProgramTravelsCompressed(t *testing.T) {
	t.Chdir(t.TempDir())
	program := bytes.Repeat([]byte("code"), 1<<16)
	if err := os.WriteFile("here", program, 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := pack("here")
	err = errors.Join(err, writePrograms(map[string][]byte{"there": p.compressed}))
	if got, _ := os.ReadFile("there"); err != nil || !bytes.Equal(got, program) || len(p.compressed) > len(program)/2 {
		t.Errorf("%d bytes travelled as %d and arrived as %d: %v", len(program), len(p.compressed), len(got), err)
	}
}
