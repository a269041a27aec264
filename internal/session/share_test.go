package session

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// randomEntry returns an entry of one of a few sessions, which are used, evicted, closed and opened
// again.
func randomEntry(r *rand.Rand) Entry {
	id := contract.SessionID(r.IntN(30) + 1)
	switch r.IntN(8) {
	case 0:
		return Entry{Op: OpRegister, Session: id, Capacity: uint64(r.IntN(15) + 5), BytesMax: 40}
	case 1:
		return Entry{Op: OpClose, Session: id}
	}
	serial := uint64(r.IntN(12) + 1)
	return Entry{Op: OpCommand, Session: id, Serial: serial, Answered: uint64(r.IntN(int(serial)))}
}

func do(t *Table, at codec.Index, e *Entry) {
	if t.Begin(codec.LogID{Index: at}, e).Do {
		t.Finish(e.Session, e.Serial, fmt.Append(nil, "answer ", at))
	}
}

// TestShareIsOfItsMoment: a share doesn't change with the table, even if there are several shares.
// After their release the table keeps nothing for them.
func TestShareIsOfItsMoment(t *testing.T) {
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 1))
		table, plain := NewTable(), NewTable() // plain takes the same entries, and is never shared
		var readers sync.WaitGroup
		for at := codec.Index(1); at < 3000; at++ {
			e := randomEntry(r)
			do(table, at, &e)
			do(plain, at, &e)
			if r.IntN(100) == 0 {
				want, share := plain.AppendTo(nil), table.Share()
				readers.Go(func() {
					defer share.Release()
					var got bytes.Buffer
					n, err := share.WriteTo(&got)
					if err != nil || n != int64(got.Len()) || n != share.Size() || !bytes.Equal(got.Bytes(), want) {
						t.Errorf("seed %d: as of entry %d: %d bytes, %v, size %d, equal: %v", seed, at, n, err, share.Size(), bytes.Equal(got.Bytes(), want))
					}
				})
			}
			if r.IntN(100) == 0 {
				table.Sweep(r.IntN(5))
			}
		}
		readers.Wait()
		for table.Sweep(3) {
		}
		ring := 0
		for s := table.root.next; s != &table.root; s = s.next {
			ring++
		}
		if ring != table.Len() || len(table.retired) != 0 {
			t.Fatalf("seed %d: the ring has %d sessions, the table %d", seed, ring, table.Len())
		}
		if !bytes.Equal(table.AppendTo(nil), plain.AppendTo(nil)) {
			t.Fatalf("seed %d: the table doesn't match its entries", seed)
		}
	}
}

// TestShareCostsTheSameForAnyTable: taking a share does nothing per session, and later commands
// copy no answers.
func TestShareCostsTheSameForAnyTable(t *testing.T) {
	table := NewTable()
	const sessions = 1000
	for i := range uint64(sessions) {
		table.Begin(codec.LogID{Index: 1}, &Entry{Op: OpRegister, Session: contract.SessionID(i + 1), Capacity: sessions, BytesMax: 1 << 20})
		table.Begin(codec.LogID{Index: 1}, &Entry{Op: OpCommand, Session: contract.SessionID(i + 1), Serial: 1})
		table.Finish(contract.SessionID(i+1), 1, make([]byte, 1000))
	}
	if n := testing.AllocsPerRun(10, func() { table.Share().Release() }); n > 1 {
		t.Errorf("%v allocations for a share of %d sessions", n, sessions)
	}
	share := table.Share()
	before := &table.sessions[7].records[0].data[0]
	table.Begin(codec.LogID{Index: 2}, &Entry{Op: OpCommand, Session: 7, Serial: 2})
	table.Finish(7, 2, nil)
	if len(table.retired) != 1 || &table.sessions[7].records[0].data[0] != before {
		t.Errorf("%d sessions were copied for a command of one, or its answers were", len(table.retired))
	}
	share.Release()
}
