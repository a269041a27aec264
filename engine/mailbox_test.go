package engine_test

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/internal/share"
)

// The histories rarely show this, since no virtual time passes between a member's last round and
// the close of its mailbox.
func TestClosedMailboxGivesItsBytesBack(t *testing.T) {
	const bytesMax = 1 << 20
	part := share.NewLimit(bytesMax).Part()
	box := node.NewMailbox(func() {}, bytesMax, part)
	box.Deliver(make([]codec.Packet, 1))
	if part.Held() == 0 {
		t.Fatal("a waiting packet is not counted")
	}
	box.Close()
	box.Deliver(make([]codec.Packet, 1))
	if held := part.Held(); held != 0 {
		t.Errorf("it still holds %d bytes of the host's limit", held)
	}
}
