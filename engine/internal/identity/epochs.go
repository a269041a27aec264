package identity

import (
	"encoding/binary"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/control"
)

// Epoch returns the newest known epoch of a node, which may be this one, on its current data
// directory. Since is not stored.
func (m *Metadata) Epoch(id codec.NodeID) control.Epoch {
	m.registry.mu.Lock()
	defer m.registry.mu.Unlock()
	return m.epoch(id)
}

// epoch is Epoch for callers that hold mu.
func (m *Metadata) epoch(id codec.NodeID) control.Epoch {
	var stored epochRecord
	disk := m.registry.disk(id)
	if !m.read(id, &stored) || disk.IsZero() {
		return control.Epoch{}
	}
	if otherDisk := stored.diskMark != 0 && stored.diskMark != diskMark(disk); otherDisk {
		return control.Epoch{}
	}
	var progress progressRecord
	m.read(id, &progress)
	return control.Epoch{
		Number: uint32(stored.number), Nonce: uint16(stored.nonce), Previous: stored.previous,
		Term: codec.Term(progress.term), Index: codec.Index(progress.index),
	}
}

func diskMark(disk codec.Incarnation) uint64 { return uint64(binary.LittleEndian.Uint16(disk[:])) }

// SaveEpoch stores the newest epoch of a node, which may be this one.
func (m *Metadata) SaveEpoch(id codec.NodeID, e control.Epoch) {
	r := m.registry
	r.mu.Lock()
	old, disk := m.epoch(id), r.disk(id)
	r.mu.Unlock()
	e.Since = 0
	if e == old || disk.IsZero() {
		return
	}
	m.write(id, &progressRecord{term: uint64(e.Term), index: uint64(e.Index)}, ignored)
	stored := epochRecord{number: uint64(e.Number), nonce: uint64(e.Nonce), diskMark: diskMark(disk), previous: e.Previous}
	m.write(id, &stored, func(err error) {
		if err == nil && id == r.self {
			m.durableEpoch.Store(e.Number)
		}
	})
}

// DurableEpoch returns the number of the last epoch of this node that has become durable since the
// metadata was opened, 0 for none. Only that one may be told to peers, since two epochs must not
// share a number.
func (m *Metadata) DurableEpoch() uint32 { return m.durableEpoch.Load() }

// Fingerprint returns the stored fingerprint of this group's cluster, 0 for none.
func (m *Metadata) Fingerprint() uint64 {
	m.registry.mu.Lock()
	defer m.registry.mu.Unlock()
	var stored fingerprintRecord
	m.read(0, &stored)
	return stored.fingerprint
}

// SaveFingerprint stores the fingerprint.
func (m *Metadata) SaveFingerprint(fingerprint uint64) {
	m.write(0, &fingerprintRecord{fingerprint}, ignored)
}
