package identity

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// process is one start of node 1 or 2, which knows the other.
type process struct {
	*Metadata
	peer codec.NodeID
	life uint64
}

func startProcess(id codec.NodeID, log *wal.Memory, life uint64) process {
	log.RememberPeer(3-id, codec.Incarnation{byte(3 - id)}, ignored)
	return process{NewRegistry(id, log).Metadata(1, func(codec.NodeID) {}), 3 - id, life}
}

func (p process) advance(times int) process {
	for range times {
		p.AdvanceDiskEpoch(p.DiskEpoch())
	}
	return p
}

func (p process) tell(other process) {
	e := p.Epochs(p.peer, p.life)
	other.NoteEpochs(other.peer, &e)
}

func TestDiskEpochProvesACopy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		// next returns the process that follows one which has reached epoch 3 on a log.
		next func(log *wal.Memory) process
		want uint64
	}{
		{"a restart", func(log *wal.Memory) process { return startProcess(1, log, 20).advance(1) }, 0},
		{"a copy", func(*wal.Memory) process { return startProcess(1, wal.NewMemory(), 20) }, 1},
		{"a copy that has counted further", func(*wal.Memory) process { return startProcess(1, wal.NewMemory(), 20).advance(5) }, 1},
		{"a copy with its memory", func(*wal.Memory) process { return startProcess(1, wal.NewMemory(), 10).advance(2) }, 1},
	} {
		log, peerLog := wal.NewMemory(), wal.NewMemory()
		startProcess(1, log, 10).advance(3).tell(startProcess(2, peerLog, 30))
		node, peer := c.next(log), startProcess(2, peerLog, 40)
		for range 3 { // the same loss is counted once
			node.tell(peer)
			peer.tell(node)
		}
		if got, _ := node.Rollbacks(); got != c.want {
			t.Errorf("%s: %d rollbacks, want %d", c.name, got, c.want)
		}
		if known := peer.Epochs(1, peer.life).Yours.Number; known != node.DiskEpoch() {
			t.Errorf("%s: the peer remembers epoch %d, want %d", c.name, known, node.DiskEpoch())
		}
	}
}

func TestGroupsShareTheDiskEpoch(t *testing.T) {
	t.Parallel()
	r, tellers := NewRegistry(1, wal.NewMemory()), 0
	for group := range codec.GroupID(100) {
		m := r.Metadata(group+1, func(codec.NodeID) {})
		m.AdvanceDiskEpoch(0)
		if m.DiskEpoch() != 1 {
			t.Fatalf("group %d has epoch %d, want 1", group+1, m.DiskEpoch())
		}
		if m.ClaimTelling(2, 1) {
			tellers++
		}
	}
	if tellers != 1 {
		t.Errorf("%d groups tell the peer, want 1", tellers)
	}
}
