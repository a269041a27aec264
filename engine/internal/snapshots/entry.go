package snapshots

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"

	"github.com/millrace/millrace/codec"
)

// entryVersion is the version byte of the data of an [codec.EntryRestore].
const entryVersion = 1

// Step is the kind of a restore entry.
type Step uint8

const (
	StepBegin Step = 1 // starts a state, and abandons an incomplete one
	StepPart  Step = 2 // its next bytes
	StepEnd   Step = 3 // it is complete and replaces the state machine's state
	StepDrop  Step = 4 // abandons it
)

// Token identifies the parts of one call of Raft.Restore.
type Token [16]byte

// Entry is the data of an entry of kind restore. Layout, little endian: version (1), step (1),
// token (16). A part adds its number, starting at 0 (8), and its bytes; an end adds the number of
// parts (8), the size of the state (8) and its SHA-256 (32).
type Entry struct {
	Step  Step
	Token Token
	Part  uint64 // number of this part, or, at the end, of all parts
	Bytes []byte // of a part; they alias the entry
	Size  uint64 // of an end
	Hash  codec.SnapshotHash
}

const (
	headerSize = 18
	// PartOverhead is the size of a part without its bytes.
	PartOverhead = headerSize + 8
	EndSize      = headerSize + 8 + 8 + 32
)

func (e *Entry) Append(dst []byte) []byte {
	le := binary.LittleEndian
	dst = append(dst, entryVersion, byte(e.Step))
	dst = append(dst, e.Token[:]...)
	switch e.Step {
	case StepPart:
		dst = le.AppendUint64(dst, e.Part)
		dst = append(dst, e.Bytes...)
	case StepEnd:
		dst = le.AppendUint64(dst, e.Part)
		dst = le.AppendUint64(dst, e.Size)
		dst = append(dst, e.Hash[:]...)
	}
	return dst
}

// ReadEntry decodes src, which must hold exactly one entry. Errors wrap [codec.ErrVersion] or
// [codec.ErrCorrupt].
func ReadEntry(src []byte) (e Entry, err error) {
	if len(src) > 0 && src[0] != entryVersion {
		return e, fmt.Errorf("restore entry of version %d, want %d: %w", src[0], entryVersion, codec.ErrVersion)
	}
	if len(src) < headerSize {
		return e, fmt.Errorf("restore entry of %d bytes, want at least %d: %w", len(src), headerSize, codec.ErrCorrupt)
	}
	le, body := binary.LittleEndian, src[headerSize:]
	e.Step = Step(src[1])
	copy(e.Token[:], src[2:])
	switch {
	case e.Step == StepPart && len(src) > PartOverhead:
		e.Part, e.Bytes = le.Uint64(body), body[8:]
	case e.Step == StepEnd && len(src) == EndSize:
		e.Part, e.Size = le.Uint64(body), le.Uint64(body[8:])
		copy(e.Hash[:], body[16:])
	case (e.Step == StepBegin || e.Step == StepDrop) && len(body) == 0:
		// These consist of the header alone.
	default:
		return e, fmt.Errorf("restore entry has step %d and %d bytes, want a step from 1 to 4 and its length: %w",
			e.Step, len(src), codec.ErrCorrupt)
	}
	return e, nil
}

// Parts encodes a state as entries: a begin, its bytes in order, and an end.
type Parts struct {
	token Token
	hash  hash.Hash
	end   Entry
}

func NewParts(token Token) *Parts {
	return &Parts{token: token, hash: sha256.New(), end: Entry{Step: StepEnd, Token: token}}
}

// Begin returns the data of the first entry.
func (p *Parts) Begin() []byte { return (&Entry{Step: StepBegin, Token: p.token}).Append(nil) }

// Next returns the data of the entry with the next bytes, at least one.
func (p *Parts) Next(b []byte) []byte {
	e := Entry{Step: StepPart, Token: p.token, Part: p.end.Part, Bytes: b}
	p.hash.Write(b)
	p.end.Part++
	p.end.Size += uint64(len(b))
	return e.Append(nil)
}

// Size returns the number of bytes so far.
func (p *Parts) Size() uint64 { return p.end.Size }

// End returns the data of the last entry.
func (p *Parts) End() []byte {
	p.hash.Sum(p.end.Hash[:0])
	return p.end.Append(nil)
}
