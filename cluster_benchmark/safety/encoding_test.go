package safety

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// TestMachineTravels: a machine that was restored from a snapshot, ballast or not, is taken by
// Check as the one it was, and nothing else is.
func TestMachineTravels(t *testing.T) {
	m, book, data := NewMachine(0, 0), NewBook(2, 16), make([]byte, 16)
	run := Run{1, 2, 3}
	apply := func(index codec.Index, data []byte) {
		entry := codec.Entry{ID: codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: index}, Data: data}
		if err := m.Apply([]codec.Entry{entry}, make([]contract.Result, 1)); err != nil {
			t.Fatal(err)
		}
	}
	apply(1, []byte("of an earlier run"))
	apply(2, Begin(run, 3, 16))
	for index := codec.Index(3); index <= 11; index++ {
		if book.Issue(data); index%4 != 0 { // else a gap
			apply(index, data)
		}
	}
	m.violate("entry 4 applied again")
	for _, m.Ballast = range []int64{0, 2 << 20} {
		source, err := m.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var written bytes.Buffer
		if n, err := source.WriteTo(&written); err != nil || n != int64(written.Len()) || n < m.Ballast {
			t.Fatalf("%d bytes, %v", n, err)
		}
		read := new(Machine)
		if err := read.Restore(bytes.NewReader(written.Bytes())); err != nil {
			t.Fatal(err)
		}
		_, is := m.Encode()
		if of, got := read.Encode(); of != run || !bytes.Equal(got, is) || read.Last() != 11 || read.violation != m.violation || read.hash != m.hash || !read.clients[2].Has(4) || read.clients[2].Has(5) {
			t.Errorf("read %+v, want %+v", read, m)
		}
		for _, size := range []int{0, 3, 9, 30} {
			if err := read.Restore(bytes.NewReader(written.Bytes()[:size])); err == nil || read.Last() != 11 {
				t.Errorf("%d bytes of it: %v", size, err)
			}
		}
	}
}

// TestCheckWithoutAReplica: a replica that could not be looked at is said, and the others are
// checked all the same.
func TestCheckWithoutAReplica(t *testing.T) {
	book := NewBook(0, 16)
	data := make([]byte, 16)
	id := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: 5}
	book.Acknowledge(book.Issue(data), id)
	whole, empty := NewMachine(1, 16), NewMachine(1, 16)
	if err := whole.Apply([]codec.Entry{{ID: id, Data: data}}, make([]contract.Result, 1)); err != nil {
		t.Fatal(err)
	}
	v := Check([]*Book{&book}, []*Machine{whole, nil, whole}, nil)
	if v.OK || len(v.Reasons) > 0 || len(v.Unproven) != 1 || v.Unproven[0] != "node 2 could not be looked at" || len(v.Applied) != 3 || v.Hashes[1] != "" {
		t.Errorf("%+v", v)
	}
	if v := Check([]*Book{&book}, []*Machine{nil, empty, nil}, nil); len(v.Reasons) == 0 {
		t.Errorf("the only replica has lost a put: %+v", v)
	}
	if v := Check([]*Book{&book}, []*Machine{nil, nil}, nil); v.OK || len(v.Unproven) != 2 {
		t.Errorf("nobody: %+v", v)
	}
}
