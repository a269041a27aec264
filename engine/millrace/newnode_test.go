package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal/vfs"
)

// TestLoserSparesWinner: of two commands that make a node in one directory, the one that fails
// neither deletes the other's files nor tells the operator to, whether the other has finished or
// not.
func TestLoserSparesWinner(t *testing.T) {
	t.Parallel()
	// In virtual time, since each attempt at a held lock waits two seconds.
	synctest.Test(t, func(t *testing.T) {
		for _, identity := range []string{unfinishedFile, identityFile} {
			for _, cause := range []error{fs.ErrExist, vfs.ErrLocked, errors.New("the export is damaged")} {
				dir := t.TempDir()
				for _, name := range []string{lockFile, identity, "DURABLE"} {
					if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
						t.Fatal(err)
					}
				}
				if identity == unfinishedFile {
					lock, err := vfs.OS{}.Lock(filepath.Join(dir, lockFile), 0o600)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = lock.Close() })
				}
				before := fmt.Sprint(contents(t, dir))

				loser := newNode{cfg: engine.Config{Dir: dir}}
				err := loser.failed(cause)
				if !errors.Is(err, cause) || strings.Contains(err.Error(), "\n") {
					t.Errorf("beside %s, the loser says %q, want the cause %q and no advice", identity, err, cause)
				}
				// The loser may have seen it unfinished just before the winner finished it.
				if err := loser.clear(); err != nil && !errors.Is(err, vfs.ErrLocked) {
					t.Error(err)
				}
				if after := fmt.Sprint(contents(t, dir)); after != before {
					t.Errorf("beside %s, after %q: the directory has %s, want %s", identity, cause, after, before)
				}
			}
		}
	})
}
