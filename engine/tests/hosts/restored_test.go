package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestRestoredHost is told in group 1 only. It must withhold its vote in group 2, which is open, in
// group 3, which opens after a restart, and in group 4, which its copy lacks. Group 5 is new, and
// forms while a host is down.
func TestRestoredHost(t *testing.T) {
	t.Parallel()
	h := startHostsAs(t, func(c *engine.Config) {
		c.ElectionTimeoutMin, c.ElectionTimeoutMax = 300*time.Millisecond, 600*time.Millisecond
	}, 1, 2, 3)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	awaitReady := func(groups ...engine.GroupID) {
		t.Helper()
		for _, group := range groups {
			testbed.Until(t, fmt.Sprint("group ", group, " to be ready"), func() bool { return h.rafts[1][group].Ready(h.context()) == nil })
		}
	}
	awaitFloor := func(groups ...engine.GroupID) {
		t.Helper()
		for _, group := range groups {
			testbed.Until(t, fmt.Sprint("a floor in group ", group), func() bool {
				floor, below := h.rafts[1][group].Floor()
				return below && floor.Entry.IsZero()
			})
		}
	}
	h.initialize(1, 2, 3)
	awaitReady(1, 2, 3)
	dir, older := filepath.Join(h.dir, "2"), filepath.Join(h.dir, "older")
	must(h.hosts[2].Close(), h.hosts[1].Close(), os.CopyFS(older, os.DirFS(dir)))
	h.open(1, 1, 2, 3, 4)
	h.openGroup(0, 4)
	h.initialize(4)
	awaitReady(1, 2, 3, 4)
	must(h.hosts[1].Close(), h.hosts[0].Close(), os.RemoveAll(dir), os.Rename(older, dir))

	h.open(0, 1)
	h.open(1, 2, 1)
	awaitFloor(1, 2)
	h.open(2, 1)
	awaitReady(1)
	// This group has no membership, so its floor goes once both peers have named their groups.
	h.openGroup(1, 6)
	testbed.Until(t, "the peers' highest groups", func() bool {
		err := h.rafts[1][6].Ready(h.context())
		_, below := h.rafts[1][6].Floor()
		return errors.Is(err, engine.ErrNotMember) && !below
	})

	must(h.hosts[0].Close(), h.hosts[1].Close())
	h.open(1, 2, 3, 4, 5)
	for group := engine.GroupID(2); group <= 5; group++ {
		h.openGroup(2, group)
	}
	must(h.rafts[1][4].Initialize(h.context(), h.members), h.rafts[2][5].Initialize(h.context(), h.members))
	awaitReady(5)
	awaitFloor(2, 3, 4)

	h.open(0, 2, 3, 4)
	awaitReady(2, 3, 4)
}
