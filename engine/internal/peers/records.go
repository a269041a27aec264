package peers

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/millrace/millrace/codec"
)

// All versions can read one kind of record about peers, an incarnation of 16 bytes under a node ID. So everything else is
// saved as such records too, under IDs that no node has. Older versions take them for peers that never connect.
//
// A record holds numbers, little endian, one after the other. The records of the first group are those of a process with
// one group. Those of other groups hold 12 bytes and a checksum of these and the ID (4), which tells them from peers before
// their group is opened:
//
//	            first group                                          other groups
//	run         number 4, draw 2, incarnation 2, previous runs 8     number 4, draw 2, previous runs 6
//	progress    term of the vote 8, index 8                          term 6, index 6
//	cluster     fingerprint 8                                        fingerprint 8
//	former      as other groups                                      number of removals 2, first run since 4, end of the log 6
//	floor       as other groups                                      term 6, index 6
//	its leader  as other groups                                      node 8, checksum of the floor's log ID 4
//
// Addresses belong to no group; see [Registry.saveLocation].

// firstGroup is the group whose records every version can read.
const firstGroup codec.GroupID = 1

// clusterRecord is the ID of the first group's fingerprint.
const clusterRecord codec.NodeID = 0

type noteKind uint64

const (
	noteRun         noteKind = 1 + iota // the node's newest run
	noteProgress                        // how far it had got; see [Run]
	noteCluster                         // fingerprint of the group's cluster
	noteFormer                          // what this node had before the group was removed from it; see [Registry.Leave]
	_                                   // older versions noted here that a node had connected before there was a membership
	noteFloor                           // the entry that this node must catch up to; see [Book.saveFloor]
	noteFloorLeader                     // the leader of that entry
	noteEnd

	noteAddress noteKind = 1 << 8 // this kind and those after it: where the node was reached
)

// noteID returns the ID of a record about a node. In all likelihood no node has that ID.
func noteID(id codec.NodeID, kind noteKind) codec.NodeID {
	x := uint64(id)*0x9e3779b97f4a7c15 + uint64(kind)*0xd1b54a32d192ed03
	x = (x ^ x>>32) * 0xd6e8feb86659fd93
	x = (x ^ x>>32) * 0xd6e8feb86659fd93
	return codec.NodeID(x ^ x>>32 | 1<<63)
}

// recordID returns the ID of a record of this group about a node. In other groups than the first, another data directory
// of the node has other records.
func (b *Book) recordID(id codec.NodeID, kind noteKind, disk codec.Incarnation) codec.NodeID {
	switch {
	case b.group != firstGroup:
		return noteID(noteID(noteID(id, kind), noteKind(b.group)), noteKind(binary.LittleEndian.Uint64(disk[:])))
	case kind == noteCluster:
		return clusterRecord
	}
	return noteID(id, kind)
}

// layouts has the sizes in bytes of the numbers in a record of the first group, and of other groups.
var layouts = map[noteKind][2][]int{
	noteRun: {{4, 2, 2, 8}, {4, 2, 0, 6}}, noteProgress: {{8, 8}, {6, 6}}, noteCluster: {{8}, {8}}, noteFormer: {{2, 4, 6}, {2, 4, 6}},
	noteFloor: {{6, 6}, {6, 6}}, noteFloorLeader: {{8, 4}, {8, 4}},
}

func (b *Book) layout(kind noteKind) []int { return layouts[kind][min(b.group-firstGroup, 1)] }

// read returns the numbers in a record, nil if there is none. mu must be held.
func (b *Book) read(id codec.NodeID, kind noteKind) (numbers []uint64) {
	record, found := b.records[b.recordID(id, kind, b.disk(id))]
	if !found {
		return nil
	}
	for _, size := range b.layout(kind) {
		var number [8]byte
		copy(number[:size], record[:])
		copy(record[:], record[size:])
		numbers = append(numbers, binary.LittleEndian.Uint64(number[:]))
	}
	return numbers
}

// write saves numbers in a record. Those that are too great for it become the greatest one. done is called once it is durable, on any
// goroutine.
func (b *Book) write(id codec.NodeID, kind noteKind, done func(error), numbers ...uint64) {
	b.mu.Lock()
	at := b.recordID(id, kind, b.disk(id))
	var record codec.Incarnation
	end := 0
	for i, size := range b.layout(kind) {
		var number [8]byte
		binary.LittleEndian.PutUint64(number[:], min(numbers[i], uint64(1)<<(8*size)-1))
		end += copy(record[end:], number[:size])
	}
	if b.group != firstGroup || kind >= noteFormer {
		record = seal(at, record)
	}
	b.records[at] = record
	b.mu.Unlock()
	b.log.RememberPeer(at, record, done)
}

// ignored is for writes whose failure stops the log, and so the member.
func ignored(error) {}

// groupBytes is the size of the contents of another group's record.
const groupBytes = 12

// seal adds the checksum to a record of another group than the first.
func seal(id codec.NodeID, record codec.Incarnation) codec.Incarnation {
	binary.LittleEndian.PutUint32(record[groupBytes:], groupChecksum(id, record))
	return record
}

func groupChecksum(id codec.NodeID, record codec.Incarnation) uint32 {
	return codec.Checksum(append(binary.LittleEndian.AppendUint64(nil, uint64(id)), record[:groupBytes]...))
}

// takeRecords takes the groups' records out of the saved peers.
func (r *Registry) takeRecords(saved map[codec.NodeID]codec.Incarnation) {
	r.records = map[codec.NodeID]codec.Incarnation{}
	take := func(id codec.NodeID) {
		if record, found := saved[id]; found {
			r.records[id] = record
			delete(saved, id)
		}
	}
	take(clusterRecord)
	for id, record := range saved {
		if record.IsZero() || binary.LittleEndian.Uint32(record[groupBytes:]) == groupChecksum(id, record) {
			take(id)
		}
	}
	for _, id := range slices.Collect(maps.Keys(saved)) {
		for kind := noteRun; kind < noteEnd; kind++ {
			take(noteID(id, kind))
		}
	}
}

// Forget erases what a removed group has saved, except for what its next member on this host must know.
func (r *Registry) Forget(group codec.GroupID) {
	b := &Book{Registry: r, group: group}
	r.mu.Lock()
	if i, open := r.find(group); open {
		r.books = slices.Delete(r.books, i, i+1)
	}
	ids := []codec.NodeID{b.recordID(0, noteCluster, codec.Incarnation{})}
	for _, id := range slices.Sorted(maps.Keys(r.nodes)) {
		ids = append(ids, b.recordID(id, noteProgress, r.disk(id)))
		if id != r.self {
			ids = append(ids, b.recordID(id, noteRun, r.disk(id)))
		}
	}
	ids = slices.DeleteFunc(ids, func(id codec.NodeID) bool { return r.records[id].IsZero() })
	for _, id := range ids {
		delete(r.records, id)
	}
	r.mu.Unlock()
	for _, id := range ids {
		r.log.RememberPeer(id, codec.Incarnation{}, ignored)
	}
}

// Fingerprint returns the saved fingerprint of this group's cluster, 0 for none.
func (b *Book) Fingerprint() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if saved := b.read(0, noteCluster); saved != nil {
		return saved[0]
	}
	return 0
}

// SaveFingerprint saves the fingerprint. It is durable before anything submitted to the log later.
func (b *Book) SaveFingerprint(number uint64) { b.write(0, noteCluster, ignored, number) }

// The end of a removed group's log is saved relative to the node's vote, since there is little room for it:
const (
	endEmpty       = 0         // there are no entries
	endOlder       = 1         // + the index of the last entry, if that is of the leader of the vote; else it is of an earlier one
	endEarlierTerm = 1<<48 - 2 // it is of an earlier term
)

// lastEntry returns the last entry that a log with this end may have had, or a later one.
func lastEntry(end uint64, vote codec.LeaderID) codec.LogID {
	switch end {
	case endEmpty:
		return codec.LogID{}
	case endEarlierTerm:
		return codec.LogID{Leader: codec.LeaderID{Term: vote.Term}}
	}
	return codec.LogID{Leader: vote, Index: codec.Index(end - endOlder)}
}

// endOf is the reverse of lastEntry.
func endOf(last codec.LogID, vote codec.LeaderID) uint64 {
	switch {
	case last.IsZero():
		return endEmpty
	case last.Compare(lastEntry(endEarlierTerm, vote)) <= 0:
		return endEarlierTerm
	case last.Leader == vote:
		return endOlder + min(uint64(last.Index), endEarlierTerm-endOlder-1)
	}
	return endOlder
}

// locationBytes is the size of what stands before the address in a saved location.
const locationBytes = 12

// saveLocation makes a location durable some time later, in as many records as its address needs. They hold the length
// of the address (1 byte), a reserved byte, the start of the incarnation (2), the newest of homes (4), a checksum of all that and the address
// (4), and the address. A crash between two records loses the location until the member is reached again.
func (r *Registry) saveLocation(id codec.NodeID, p location, disk codec.Incarnation) {
	text := make([]byte, locationBytes)
	text[0] = byte(len(p.address))
	copy(text[2:], disk[:2])
	binary.LittleEndian.PutUint32(text[4:], p.homes[0])
	binary.LittleEndian.PutUint32(text[8:], codec.Checksum(append(text[:8:8], p.address...)))
	text = append(text, p.address...)
	for kind := noteAddress; len(text) > 0; kind++ {
		var record codec.Incarnation
		text = text[copy(record[:], text):]
		r.log.RememberPeer(noteID(id, kind), record, ignored)
	}
}

func (r *Registry) takeLocations(saved map[codec.NodeID]codec.Incarnation) {
	r.locations = map[codec.NodeID]place{}
	for id, disk := range maps.Clone(saved) {
		var text []byte
		for kind := noteAddress; ; kind++ { // a longer address may have left more records
			record, found := saved[noteID(id, kind)]
			if !found {
				break
			}
			delete(saved, noteID(id, kind))
			text = append(text, record[:]...)
		}
		if len(text) == 0 || locationBytes+int(text[0]) > len(text) || [2]byte(text[2:]) != [2]byte(disk[:]) {
			continue
		}
		address := text[locationBytes:][:text[0]]
		if codec.Checksum(append(text[:8:8], address...)) == binary.LittleEndian.Uint32(text[8:]) {
			r.locations[id] = place{location: location{string(address), [4]uint32{binary.LittleEndian.Uint32(text[4:])}}}
		}
	}
}
