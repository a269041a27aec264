//go:build root

package chaos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/loopdisk/disktest"
	"github.com/millrace/millrace/internal/testenv"
)

// TestInOwnNetworks runs nodes with certificates, in networks and on disks of their own.
func TestInOwnNetworks(t *testing.T) {
	keepsItsPromises(t, false, setting.NetTLS, "kill-leader", "power-all", "exchange")
}

// TestMissingSyncIsFound: nodes that answer before the sync of their logs lose acknowledged writes
// with the power.
func TestMissingSyncIsFound(t *testing.T) {
	isFound(t, Options{Nodes: 3, Duration: 12 * time.Second, Faults: []string{"power-all"}, Plant: member.FaultAnswerBeforeSync})
}

// TestFullHost: where the nodes' disks find no room in their folder nobody is to blame.
func TestFullHost(t *testing.T) {
	d := disktest.New(t, testenv.DiskDir(t), "host", 64<<20)
	f := &cluster{opts: &Options{Dir: d.Dir}}
	if err := f.checkHostSpace(); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(filepath.Join(d.Dir, "ballast"), make([]byte, 70<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := f.until(t.Context(), "a leader", func(context.Context) error { return errNoLeader }); !errors.Is(err, ErrNoProof) || !errors.Is(err, errHostFull) {
		t.Errorf("on a full disk: %v", err)
	}
}
