package pipeline

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// attrs are what all entries of a frame have in common; entries with other attrs need another batch.
type attrs struct {
	kind     codec.EntryKind
	ifLeader codec.LeaderID
}

var plain = attrs{kind: codec.EntryNormal}

// overtakenMax is how many batches a call may overtake. It bounds the search, which holds the [Intake]'s lock.
const overtakenMax = 4

// filling sorts the entries of calls into batches.
type filling struct {
	open   *Batch   // the newest one; nil when it was taken
	closed []*Batch // those before it, oldest first
	hint   int      // capacity of the next batch's buffer
}

// add appends a call's entries to the open batch, after closing that if it is full or has other attrs.
func (f *filling) add(cfg *IntakeConfig, w waiter, t attrs, trace *Trace, committed func(codec.LogID), datas [][]byte) {
	if f.open != nil && f.open.attrs != t {
		if b := f.earlier(t); b != nil && len(datas) == 1 && b.hasRoom(cfg, datas[0]) {
			b.add(datas[0])
			w.entries = 1
			b.addCaller(w, trace, committed)
			return
		}
		f.close()
	}
	for _, data := range datas {
		if f.open != nil && !f.open.hasRoom(cfg, data) {
			if w.entries > 0 {
				f.open.addCaller(w, nil, nil)
				w.entries = 0
			}
			f.close()
		}
		if f.open == nil {
			f.open = newBatch(t, max(f.hint, codec.FrameHeaderSize+len(data)+8))
		}
		f.open.add(data)
		w.entries++
	}
	f.open.addCaller(w, trace, committed)
}

func (f *filling) close() {
	f.closed = append(f.closed, f.open)
	f.open = nil
}

// earlier returns the newest closed batch with these attrs, or nil if a call may not overtake the batches after it. Without
// that, callers with and without sessions would close each other's batches after an entry or two.
//
// Blocking calls that wait at the same time have no order. An asynchronous one has: its goroutine may be the caller now.
func (f *filling) earlier(t attrs) *Batch {
	overtaken := f.open
	for _, b := range slices.Backward(f.closed[max(0, len(f.closed)-overtakenMax):]) {
		if overtaken.ordered {
			return nil
		}
		if b.attrs == t {
			return b
		}
		overtaken = b
	}
	return nil
}
