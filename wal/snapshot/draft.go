package snapshot

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/millrace/millrace/codec"
)

// Draft is a snapshot that is still being written, as its senders see it. Its size and hash are not
// known yet. It is safe for concurrent use.
//
// Owner: none. mu guards the fields below it, because senders must not wait for the writer's disk
// I/O. Lock it after the store's names.
type Draft struct {
	store *Store
	temp  string // file name until it is committed

	mu sync.Mutex
	// written is the number of bytes that may be read. Invariant: it includes the footer only once
	// info is set.
	written int64
	info    Info  // zero until the snapshot is durable
	err     error // why it never will be
}

// Draft returns the view of the snapshot for senders.
func (w *Writer) Draft() *Draft { return w.draft }

// Written returns how many bytes of the file may be read, and the snapshot's ID once it is complete
// and durable; until then the ID is zero. If the writer has failed, Written returns its error.
func (d *Draft) Written() (bytes int64, id codec.SnapshotID, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.written, d.info.ID(), d.err
}

func (d *Draft) grow(written int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written = written
}

// end records that the snapshot is complete, or why it failed.
func (d *Draft) end(info Info, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err = err; err == nil {
		d.written, d.info = info.Size, info
	}
}

// Open opens the file for sending. A file that was opened before the snapshot was complete does not
// prevent its deletion, so open it again then. Errors: that of the writer, and those of
// [Store.OpenRaw].
func (d *Draft) Open() (*Raw, error) {
	s := d.store
	s.names.Lock() // the writer may be about to rename the file
	defer s.names.Unlock()
	d.mu.Lock()
	info, err := d.info, d.err
	d.mu.Unlock()
	if err != nil {
		return nil, err
	}
	name := d.temp
	if info.Size > 0 {
		name = snapshotName(info.ID())
	}
	f, err := s.fs.OpenFile(s.path(name), readOnly, 0)
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	raw := &Raw{info: info, file: f, release: func() {}}
	if info.Size > 0 {
		if raw.release, err = s.Pin(info); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return raw, nil
}

// ReceiveDraft starts the transfer of a snapshot that its sender is still writing. It ends any
// other transfer, as [Store.Receive] does. The footer is accepted only after [Receiver.Identify].
// Until then the data is in a temporary file, which does not outlast the receiver: without an ID,
// nothing could tell which snapshot it belongs to.
//
// Errors: an invalid log ID, [ErrClosed], and errors of the file system.
func (s *Store) ReceiveDraft(log codec.LogID) (*Receiver, error) {
	if log.Index == 0 {
		return nil, fmt.Errorf("snapshot: offered %v, want an index above 0", log)
	}
	s.names.Lock()
	defer s.names.Unlock()
	s.mu.Lock()
	closed := s.closed
	old, part := s.receiver, s.part
	temp := s.nextTemp()
	s.mu.Unlock()
	if closed {
		return nil, fmt.Errorf("snapshot: receive %v: %w", log, ErrClosed)
	}
	if old != nil || part.Size > 0 {
		if err := s.dropPart(old, part); err != nil {
			return nil, fmt.Errorf("snapshot: receive %v: %w", log, err)
		}
	}
	f, err := s.create(temp, os.O_EXCL|os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("snapshot: receive %v: %w", log, err)
	}
	r := &Receiver{store: s, id: codec.SnapshotID{Log: log}, temp: temp, file: s.begin(f, 0), walk: newWalk()}
	s.mu.Lock()
	s.receiver = r
	s.mu.Unlock()
	return r, nil
}

// Identify gives a transfer from [Store.ReceiveDraft] the ID of the complete snapshot. It is then
// like one from [Store.Receive], and can continue after an interruption. Identify must not run at
// the same time as the receiver's other methods.
//
// Any error ends the transfer and deletes its data: [codec.ErrCorrupt] if the data can't be the
// start of that snapshot, [ErrClosed], and errors of the file system.
func (r *Receiver) Identify(id codec.SnapshotID) error {
	s := r.store
	s.names.Lock()
	defer s.names.Unlock()
	s.mu.Lock()
	mine := s.receiver == r
	s.mu.Unlock()
	if !mine {
		return fmt.Errorf("snapshot: receive %v: %w", r.id.Log, ErrClosed)
	}
	if err := r.identify(id); err != nil {
		return fmt.Errorf("snapshot: receive %v: %w", r.id.Log, errors.Join(err, s.dropPart(r, r.id)))
	}
	return nil
}

// identify renames the file of the store's transfer. The caller holds names.
func (r *Receiver) identify(id codec.SnapshotID) error {
	s, held := r.store, r.Offset()
	if r.temp == "" || id.Log != r.id.Log || id.Size < fileSizeMin || id.Size <= held {
		return fmt.Errorf("%d bytes of it were offered as the start of %v with %d bytes: %w",
			held, id.Log, id.Size, codec.ErrCorrupt)
	}
	err := s.rename(r.temp, partName(id))
	for s.makeRoom(err) { // for the longer name
		err = s.rename(r.temp, partName(id))
	}
	if err != nil {
		return err
	}
	r.mu.Lock()
	r.id, r.temp = id, ""
	r.file.size = id.Size
	r.mu.Unlock()
	s.mu.Lock()
	s.part = id
	s.mu.Unlock()
	// The new name must be durable, or a crash could lose the part that was synced.
	if err := s.fs.SyncDir(s.cfg.Dir); err != nil {
		return err
	}
	if rest := id.Size - held; rest > syncBytes {
		return s.checkRoom(rest, rest)
	}
	return nil
}
