package testbed

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Blob is a state machine that stores the last entry, with hooks for failures.
type Blob struct {
	Mu    sync.Mutex
	State []byte

	Applying func(codec.Entry) error
	Reading  func()       // after each piece of a state that is restored
	Closing  func() error // of a captured state
}

// Apply implements [contract.StateMachine].
func (b *Blob) Apply(entries []codec.Entry, _ []contract.Result) error {
	for _, e := range entries {
		if b.Applying != nil {
			if err := b.Applying(e); err != nil {
				return err
			}
		}
		b.Mu.Lock()
		b.State = slices.Clone(e.Data)
		b.Mu.Unlock()
	}
	return nil
}

// Get returns the last entry.
func (b *Blob) Get() []byte {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	return b.State
}

// BlobSource is a captured state.
type BlobSource struct {
	*bytes.Buffer
	Closing func() error
}

// Close calls the hook.
func (s BlobSource) Close() error {
	if s.Closing != nil {
		return s.Closing()
	}
	return nil
}

// Snapshot implements [contract.Snapshotter].
func (b *Blob) Snapshot() (contract.SnapshotSource, error) {
	return BlobSource{bytes.NewBuffer(slices.Clone(b.Get())), b.Closing}, nil
}

// Restore implements [contract.Snapshotter].
func (b *Blob) Restore(r io.Reader) error {
	var all []byte
	for piece := make([]byte, 32<<10); ; {
		n, err := r.Read(piece)
		all = append(all, piece[:n]...)
		if b.Reading != nil && len(all) > 0 {
			b.Reading()
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return errors.New("what a state machine makes of an error")
		}
	}
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.State = all
	return nil
}
