package identity

import (
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/control"
)

// A disk has one epoch for all its groups. Any group advances it, and tells each peer once, so the
// cost does not grow with the groups. Every group compares it, so none depends on another being open.

// diskEpoch is the epoch of this node's disk. The registry's mu guards all but durable.
type diskEpoch struct {
	// durable is the newest number on the disk. Only that is told to peers, or a crash would look
	// like a restore. Every round reads it.
	durable atomic.Uint32
	// start is the number from which this process has counted, and submitted the newest that it has
	// passed to the log.
	start, submitted uint32
	// life is 0 until the first group asks for the epoch.
	life uint32
	// told has the number that each peer was last sent.
	told map[codec.NodeID]uint32
}

// storedDiskEpoch returns the newest known epoch of a node's disk. mu must be held.
func (r *Registry) storedDiskEpoch(id codec.NodeID) control.DiskEpoch {
	var stored diskEpochRecord
	r.ownMetadata().read(id, &stored)
	return control.DiskEpoch{Number: uint32(stored.number), Life: uint32(stored.life)}
}

// openDiskEpoch continues from the stored number.
func (r *Registry) openDiskEpoch() {
	number := r.storedDiskEpoch(r.self).Number
	r.epoch.start, r.epoch.submitted = number, number
	r.epoch.durable.Store(number)
}

// DiskEpoch returns the durable number of this disk's epoch.
func (m *Metadata) DiskEpoch() uint32 { return m.registry.epoch.durable.Load() }

// AdvanceDiskEpoch begins the epoch after a number, unless another group has done that.
func (m *Metadata) AdvanceDiskEpoch(after uint32) {
	r := m.registry
	r.mu.Lock()
	isFirst := r.epoch.submitted == after
	if isFirst {
		r.epoch.submitted++
	}
	r.mu.Unlock()
	if isFirst {
		r.saveDiskEpoch(after + 1)
	}
}

func (r *Registry) saveDiskEpoch(number uint32) {
	r.epochWrites.Lock()
	defer r.epochWrites.Unlock()
	if number <= r.epochWritten {
		return
	}
	r.epochWritten = number
	r.ownMetadata().write(r.self, &diskEpochRecord{number: uint64(number)}, func(err error) {
		if err == nil {
			r.epoch.durable.Store(number)
		}
	})
}

// Epochs returns what a peer is told. life is a random number, which the first call makes that of
// the process.
func (m *Metadata) Epochs(peer codec.NodeID, life uint64) control.Epochs {
	r := m.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.epoch.life == 0 {
		r.epoch.life = uint32(life) | 1
	}
	return control.Epochs{
		Own:   control.DiskEpoch{Number: r.epoch.durable.Load(), Life: r.epoch.life},
		Start: r.epoch.start, Yours: r.storedDiskEpoch(peer),
	}
}

// ClaimTelling reports whether the caller is the first group to tell a peer of a number.
func (m *Metadata) ClaimTelling(peer codec.NodeID, number uint32) bool {
	r := m.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.epoch.told[peer] >= number {
		return false
	}
	if r.epoch.told == nil {
		r.epoch.told = map[codec.NodeID]uint32{}
	}
	r.epoch.told[peer] = number
	return true
}

// NoteEpochs stores a peer's epoch. If the peer remembers an epoch that this disk has lost, it counts
// a rollback.
func (r *Registry) NoteEpochs(peer codec.NodeID, e *control.Epochs) {
	r.mu.Lock()
	own, known := &r.epoch, r.storedDiskEpoch(peer)
	// An epoch that the peer has lost is the proof of that, and must stay until the peer knows.
	isProof := known.Life != e.Own.Life && known.Number > e.Start
	// Unknown peers get no record, so that they can't fill the log.
	isNews := e.Own.Number > known.Number && !isProof && !r.disk(peer).IsZero()
	ofThisLife := e.Yours.Life == own.life
	restored := !ofThisLife && e.Yours.Number > own.start
	// The whole machine went back, with this process in it.
	rewound := ofThisLife && e.Yours.Number > own.submitted
	if restored || rewound {
		// Beyond the lost epochs, peers store this disk's again, and prove the same loss no more.
		own.submitted = max(own.submitted, e.Yours.Number) + 1
		own.start = own.submitted
	}
	next := own.submitted
	r.mu.Unlock()

	if isNews {
		r.ownMetadata().write(peer, &diskEpochRecord{uint64(e.Own.Number), uint64(e.Own.Life)}, ignored)
	}
	if restored || rewound {
		// The count is stored first, since the new epoch hides the rollback.
		r.countRollback(rewound)
		r.saveDiskEpoch(next)
	}
}

// NoteEpochs is [Registry.NoteEpochs].
func (m *Metadata) NoteEpochs(peer codec.NodeID, e *control.Epochs) { m.registry.NoteEpochs(peer, e) }
