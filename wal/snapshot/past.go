package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// The .past file, next to the store's directory, stores the [codec.Past] of each snapshot. It is
// separate from the snapshots, so that versions before 0.3 can still read those. It is overwritten
// in place, and a power failure may damage it; the pasts are then unknown until SetPast is called
// again.
//
// Layout, little endian: magic "MLRP", version (2), number of snapshots (2), for each snapshot:
// first bytes of its hash (8), origin (8) and digest (8); CRC32C of all before.
const (
	pastMagic     = "MLRP"
	pastVersion   = 1
	pastFixedSize = 12
	pastEntrySize = 24
)

func hashPrefix(i *Info) uint64 { return binary.LittleEndian.Uint64(i.Hash[:]) }

func appendPasts(dst []byte, infos []Info) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(dst, pastMagic...)
	dst = le.AppendUint16(dst, pastVersion)
	dst = le.AppendUint16(dst, uint16(len(infos)))
	for i := range infos {
		dst = le.AppendUint64(dst, hashPrefix(&infos[i]))
		dst = le.AppendUint64(dst, infos[i].Past.Origin)
		dst = le.AppendUint64(dst, infos[i].Past.Digest)
	}
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

// parsePasts decodes a .past file, or returns nil if it is damaged.
func parsePasts(b []byte) map[uint64]codec.Past {
	le := binary.LittleEndian
	end := len(b) - 4
	if len(b) < pastFixedSize || string(b[:4]) != pastMagic || le.Uint16(b[4:]) != pastVersion ||
		end-8 != pastEntrySize*int(le.Uint16(b[6:])) || codec.Checksum(b[:end]) != le.Uint32(b[end:]) {
		return nil
	}
	pasts := map[uint64]codec.Past{}
	for e := b[8:end]; len(e) > 0; e = e[pastEntrySize:] {
		pasts[le.Uint64(e)] = codec.Past{Origin: le.Uint64(e[8:]), Digest: le.Uint64(e[16:])}
	}
	return pasts
}

func (s *Store) pastName() string { return s.cfg.Dir + ".past" }

func (s *Store) loadPasts() {
	b, err := vfs.ReadFile(s.fs, s.pastName(), nil)
	if err != nil {
		return
	}
	pasts := parsePasts(b)
	for _, f := range s.files {
		f.info.Past = pasts[hashPrefix(&f.info)]
	}
}

// SetPast stores the [codec.Past] of a snapshot's last entry. Errors: [ErrNotHeld], and errors of
// the file system.
func (s *Store) SetPast(info Info, past codec.Past) error {
	s.names.Lock()
	defer s.names.Unlock()
	s.mu.Lock()
	f := s.find(info.ID())
	if f != nil {
		f.info.Past = past
	}
	s.mu.Unlock()
	if f == nil {
		return fmt.Errorf("snapshot: store the log digest of %v: %w", info.Base.ID, ErrNotHeld)
	}
	if err := s.writePasts(); err != nil {
		return fmt.Errorf("snapshot: store the log digest of %v: %w", info.Base.ID, err)
	}
	return nil
}

// writePasts writes the .past file. The caller holds names.
func (s *Store) writePasts() error {
	known := s.List()
	n := 0
	for _, info := range known {
		if info.Past.Origin != 0 {
			known[n] = info
			n++
		}
	}
	if vfs.Linked(s.fs, s.pastName()) { // a backup shares it
		if err := s.fs.Remove(s.pastName()); err != nil {
			return err
		}
	}
	f, err := s.fs.Housekeeping().OpenFile(s.pastName(), os.O_CREATE|os.O_WRONLY, filePerm)
	if err != nil {
		return err
	}
	b := appendPasts(nil, known[:n])
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Truncate(int64(len(b)))
	}
	if err == nil {
		if err = f.Sync(); err != nil {
			// The next write must not reuse these pages; see "Failed syncs" in package vfs.
			err = errors.Join(err, f.Truncate(0))
		}
	}
	return errors.Join(err, f.Close())
}
