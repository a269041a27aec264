package safety

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/millrace/millrace/codec"
)

// Book records the outcomes of one client's writes. A write counts as acknowledged unless another
// outcome is recorded, so the book is only accurate once every write has finished.
//
// Owner: the client's goroutine until it exits, then the caller of [Check].
type Book struct {
	client     uint64
	identified bool
	issued     uint64
	sum        uint64  // sum of the hashes of the acknowledged writes
	unknown    Serials // writes that may have been applied
	refused    Serials // writes that were certainly not applied
	unplaced   Serials // writes acknowledged without a position; see [Append]
}

// NewBook returns the book of the client with this number, counted from 0, for payloads of the
// given size in bytes.
func NewBook(client int, payload int) Book {
	return Book{client: uint64(client), identified: payload >= IdentityBytes}
}

// Issue returns the serial number of the next write, and stores the write's identity in the payload
// if that is large enough.
func (b *Book) Issue(payload []byte) uint64 {
	serial := b.issued
	b.issued++
	if b.identified {
		PutIdentity(payload, b.client, serial)
	}
	return serial
}

// Identify replaces [Book.Issue] for concurrent callers. They assign serial numbers themselves,
// starting at 0, and call [Book.SetIssued] when they are done. Any goroutine may call it.
func (b *Book) Identify(payload []byte, serial uint64) {
	if b.identified {
		PutIdentity(payload, b.client, serial)
	}
}

// SetIssued notes how many serials were given to [Book.Identify].
func (b *Book) SetIssued(n uint64) { b.issued = n }

// Acknowledge records that a write was acknowledged with this log ID.
func (b *Book) Acknowledge(serial uint64, id codec.LogID) {
	if b.identified {
		b.sum += mixPut(id, b.client, serial)
	} else {
		b.sum += mixLogID(id)
	}
}

// Unknown notes a write with an unknown outcome.
func (b *Book) Unknown(serial uint64) { b.unknown.Add(serial) }

// Refuse notes a write that certainly was not applied.
func (b *Book) Refuse(serial uint64) { b.refused.Add(serial) }

// Acknowledged returns the number of writes that were answered without an error.
func (b *Book) Acknowledged() uint64 { return b.issued - b.unknown.Len() - b.refused.Len() }

// JoinBooks returns the books of different clients in the order that [Check] needs.
func JoinBooks(a, b []*Book) []*Book {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b *Book) int { return cmp.Compare(a.client, b.client) })
	return all
}

// encodedBook is the JSON form of a [Book], for sending it between processes.
type encodedBook struct {
	Client, Issued, Sum        uint64
	Identified                 bool
	Unknown, Refused, Unplaced [][2]uint64
}

// MarshalJSON implements [json.Marshaler].
func (b *Book) MarshalJSON() ([]byte, error) {
	return json.Marshal(encodedBook{b.client, b.issued, b.sum, b.identified, b.unknown.pairs(), b.refused.pairs(), b.unplaced.pairs()})
}

// UnmarshalJSON implements [json.Unmarshaler].
func (b *Book) UnmarshalJSON(text []byte) error {
	var e encodedBook
	err := json.Unmarshal(text, &e)
	*b = Book{
		client: e.Client, issued: e.Issued, sum: e.Sum, identified: e.Identified,
		unknown: serialsOf(e.Unknown), refused: serialsOf(e.Refused), unplaced: serialsOf(e.Unplaced),
	}
	return err
}
