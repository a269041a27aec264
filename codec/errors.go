package codec

import (
	"errors"

	"github.com/millrace/millrace/internal/fate"
)

// Errors returned by decoders.
var (
	// ErrCorrupt is wrapped if data is damaged, inconsistent or incomplete. Do not use the value.
	// Close the connection that delivered the data. A log decides whether a record is a torn write
	// or damage.
	ErrCorrupt = fate.New(fate.Broken, "corrupt")

	// ErrShort is returned, never wrapped, if src ends before the value does. Wait for more data
	// from a connection; treat it as a torn write in a file.
	ErrShort = errors.New("incomplete data")

	// ErrVersion is wrapped if a format version is unknown, because a newer program wrote the data
	// or the version is damaged. Reject the file or connection; never skip the value.
	ErrVersion = fate.New(fate.Broken, "unknown format version")

	// ErrTooLarge is wrapped if a size exceeds its limit. No memory was allocated for it. Treat it
	// like ErrCorrupt. [SealFrame] returns it for a batch that does not fit a frame; use smaller
	// batches.
	ErrTooLarge = fate.New(fate.Refused, "too large")

	// ErrHeaderOnly is wrapped by [Frame.AppendEntries] for a frame without entries. Witnesses
	// store such frames; read the entries from another node.
	ErrHeaderOnly = fate.New(fate.Leader, "frame has no entries; read them from a node that is not a witness")
)

// ErrOtherCluster is returned by [Link].Verify for a node of another cluster with the same name.
// The transport then answers with [HandshakeWrongCluster].
var ErrOtherCluster = errors.New("node belongs to another cluster")
