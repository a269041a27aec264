package netio

import (
	"cmp"

	"github.com/millrace/millrace/codec"
)

const (
	// joinBodyMax is the largest frame or data that is copied behind its header. A larger one gets
	// its own slice in the system call, which then costs less than the copy.
	joinBodyMax = 2 << 10
	// joinBytes is the size of the buffer for headers and small bodies.
	joinBytes = 64 << 10
	// writeBytesMax limits one write. The queue has room for its bytes afterwards.
	writeBytesMax = 256 << 10
	// writeSlicesMax limits the slices of one write; the system allows 1024.
	writeSlicesMax = 512
	// queueKeep is the capacity in packets that a stream keeps between two writes.
	queueKeep = 4096
)

// writer turns packets into writes: headers and small bodies joined in one buffer, large bodies
// without a copy.
//
// Owner: the writing goroutine.
type writer struct {
	packets []codec.Packet
	next    int    // first packet that was not begun
	rest    []byte // unwritten rest of the body of packets[next-1]
	left    int    // bytes of rest and packets[next:]
	max     int    // bytes of one write, 0 for writeBytesMax

	join   []byte
	slices [][]byte // parts of join and bodies, reused for each write
}

func wireSize(p *codec.Packet) int { return codec.MessageHeaderSize + len(p.Body()) }

// fill prepares the next write in w.slices. It returns its size in bytes and the number of messages
// begun in it, 0 when nothing is left.
func (w *writer) fill() (bytes, messages int) {
	if w.join == nil {
		w.join = make([]byte, 0, joinBytes)
	}
	w.release() // a shorter write would leave the last bodies of the one before in the slice
	w.join = w.join[:0]
	most := cmp.Or(w.max, writeBytesMax)
	joined := 0 // start of the part of join that no slice has yet
	// A round of the loop adds up to two slices, and one more may follow the loop.
	for bytes < most && len(w.slices) < writeSlicesMax-2 {
		if len(w.rest) > 0 {
			n := min(len(w.rest), most-bytes)
			if len(w.join) > joined {
				w.slices = append(w.slices, w.join[joined:])
				joined = len(w.join)
			}
			w.slices = append(w.slices, w.rest[:n])
			w.rest = w.rest[n:]
			bytes += n
			continue
		}
		joinFull := cap(w.join)-len(w.join) < codec.MessageHeaderSize+joinBodyMax
		if w.next == len(w.packets) || joinFull {
			break
		}
		p := &w.packets[w.next]
		body := p.Body()
		w.join = codec.AppendMessage(w.join, &p.Message, len(body))
		bytes += codec.MessageHeaderSize
		if len(body) <= joinBodyMax {
			w.join = append(w.join, body...)
			bytes += len(body)
		} else {
			w.rest = body
		}
		w.next++
		messages++
	}
	if len(w.join) > joined {
		w.slices = append(w.slices, w.join[joined:])
	}
	w.left -= bytes
	return bytes, messages
}

// emptied drops the written packets and returns the slice for reuse, unless it is large.
func (w *writer) emptied() []codec.Packet {
	clear(w.packets)
	room := w.packets[:0]
	if cap(room) > queueKeep {
		room = nil
	}
	w.packets, w.next = nil, 0
	return room
}

func (w *writer) release() {
	clear(w.slices)
	w.slices = w.slices[:0]
}
