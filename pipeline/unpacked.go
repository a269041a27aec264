package pipeline

import (
	"bytes"

	"github.com/millrace/millrace/codec"
)

// UnpackedBytesMax bounds the uncompressed copies that a leader keeps of its compressed frames, so
// that it need not decompress them. The copies only save CPU time. They count toward no other
// limit, since they would take capacity from writes.
const UnpackedBytesMax = 8 << 20

// ownFrame has both forms of a batch's compressed frame, from [Batch.Seal] until the batch is
// queued in the [Applier]. It is zero without compression, and once the copy has been dropped.
type ownFrame struct {
	packed, unpacked codec.Frame
	// counted is the size of unpacked once it counts toward UnpackedBytesMax, and 0 before.
	counted int
}

// Expect announces a sealed batch that will be passed to [Applier.Push] or [Applier.Lose]. The
// batch drops its uncompressed copy unless that fits in [UnpackedBytesMax]. Without this call, it
// keeps the copy until it is passed.
func (a *Applier) Expect(b *Batch) {
	o := &b.own
	if o.unpacked.IsZero() || o.counted > 0 {
		return
	}
	size := len(o.unpacked.Bytes())
	if a.unpacked.Held()+a.unpacked.Others()+size > UnpackedBytesMax {
		*o = ownFrame{}
		return
	}
	o.counted = size
	a.unpacked.Add(size)
}

// moveTo gives an item its frame without compression, if that is the batch's own, and the bytes
// that were counted. The batch keeps no frame afterwards.
func (o *ownFrame) moveTo(item *applyItem) {
	// The comparison is immediate if both are the same memory, as they usually are.
	if !o.packed.IsZero() && bytes.Equal(item.frame.Bytes(), o.packed.Bytes()) {
		item.frame, item.private = o.unpacked, true
	}
	item.unpacked = o.counted
	*o = ownFrame{}
}
