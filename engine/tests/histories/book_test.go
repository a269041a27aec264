package histories

import (
	"encoding/binary"
	"io"
	"slices"
	"sync"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// The first byte of a command has these flags. The payment's number follows it.
const (
	// hasID makes Apply treat the number as an ID, and skip a payment that it has already made.
	hasID = 1 << iota
	// hasLargeResult asks for a result that no session can cache.
	hasLargeResult
)

// filler is the number of commands that only make work. The audit ignores them.
const filler = 0

func paymentCommand(flags byte, number int) []byte { return append([]byte{flags}, encode(number)...) }

// padded makes a command large enough that a few of them fill a node with small limits.
func padded(command []byte) []byte { return slices.Concat(command, make([]byte, 1<<10)) }

// book is a state machine that counts how often it has made each payment.
//
// Owner: shared by the node and the clients that read it; mu guards paid.
type book struct {
	machine *site.Machine
	mu      sync.Mutex
	// paid is indexed by the payment's number.
	paid []byte
}

func (b *book) Apply(entries []engine.Entry, results []engine.Result) error {
	b.machine.Cost.SpendApply(len(entries))
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, e := range entries {
		flags, number := e.Data[0], int(binary.BigEndian.Uint64(e.Data[1:]))
		for len(b.paid) <= number {
			b.paid = append(b.paid, 0)
		}
		if flags&hasID == 0 || b.paid[number] == 0 {
			b.paid[number]++
		}
		if flags&hasLargeResult != 0 {
			results[i].Data = make([]byte, sessionBytesMax+1)
		}
	}
	return nil
}

func (b *book) timesPaid(number int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if number >= len(b.paid) {
		return 0
	}
	return int(b.paid[number])
}

func (b *book) Snapshot() (engine.SnapshotSource, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	paid := slices.Clone(b.paid)
	return engine.SnapshotFunc(func(w io.Writer) error {
		_, err := w.Write(paid)
		return err
	}), nil
}

func (b *book) Restore(r io.Reader) error {
	paid, err := io.ReadAll(r)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paid = paid
	return err
}
