package testbed

import (
	"io"
	"slices"
	"sync"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// DiskRegister is a register that stores its entries itself, with the log ID of the last one.
// Synced entries survive the node. It answers like register.
type DiskRegister struct {
	Register
	Disk *RegisterDisk
	Last codec.LogID // given to Apply
}

// RegisterDisk is the durable state of a DiskRegister.
type RegisterDisk struct {
	Mu     sync.Mutex
	IDs    []codec.LogID
	Datas  []string
	Hashes []uint32
	Lie    error // returned by Applied

	Restores int           // of states that are not empty
	Machine  *DiskRegister // that was opened last
}

// NewDiskRegister returns the state machine of a node that is opened with this disk.
func NewDiskRegister(d *RegisterDisk) *DiskRegister {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	s := &DiskRegister{Register: Register{Changed: make(chan struct{})}, Disk: d}
	s.IDs, s.Datas, s.Hashes = slices.Clone(d.IDs), slices.Clone(d.Datas), slices.Clone(d.Hashes)
	d.Machine = s
	return s
}

// Apply implements [contract.StateMachine].
func (s *DiskRegister) Apply(entries []codec.Entry, results []contract.Result) error {
	s.Last = entries[len(entries)-1].ID
	return s.Register.Apply(entries, results)
}

// Applied implements [contract.OnDisk].
func (s *DiskRegister) Applied() (codec.LogID, error) {
	if n := len(s.IDs); n > 0 {
		s.Last = s.IDs[n-1]
	}
	return s.Last, s.Disk.Lie
}

// Sync implements [contract.OnDisk].
func (s *DiskRegister) Sync() (codec.LogID, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Disk.Mu.Lock()
	defer s.Disk.Mu.Unlock()
	s.Disk.IDs, s.Disk.Datas, s.Disk.Hashes = slices.Clone(s.IDs), slices.Clone(s.Datas), slices.Clone(s.Hashes)
	return s.Last, nil
}

// Snapshot implements [contract.Snapshotter].
func (s *DiskRegister) Snapshot() (contract.SnapshotSource, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	n := len(s.IDs)
	return &registerSource{&KeptRegister{}, RegisterState{s.IDs[:n:n], s.Datas[:n:n], s.Hashes[:n:n]}}, nil
}

// Restore is durable when it returns: the state and its log ID change together.
func (s *DiskRegister) Restore(r io.Reader) error {
	state, err := ReadRegister(r)
	if err != nil {
		return err
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Disk.Mu.Lock()
	defer s.Disk.Mu.Unlock()
	s.IDs, s.Datas, s.Hashes = state.IDs, state.Datas, state.Hashes
	s.Disk.IDs, s.Disk.Datas, s.Disk.Hashes = slices.Clone(s.IDs), slices.Clone(s.Datas), slices.Clone(s.Hashes)
	s.Last = codec.LogID{}
	if n := len(s.IDs); n > 0 {
		s.Last = s.IDs[n-1]
	}
	s.Disk.Restores += min(len(s.IDs), 1)
	close(s.Changed)
	s.Changed = make(chan struct{})
	return nil
}
