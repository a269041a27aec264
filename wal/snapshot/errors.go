package snapshot

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/millrace/millrace/internal/fate"
)

// ErrClosed is wrapped by calls on a store, writer, reader or receiver that was closed or has
// failed.
var ErrClosed = fate.New(fate.Stopped, "closed")

// ErrNotHeld is wrapped if the store does not have the snapshot, or no longer. Use a newer one.
var ErrNotHeld = errors.New("snapshot not found")

// ErrUnreadable is wrapped, together with the error of the file system, if the file of a snapshot
// can't be opened or read. Use another snapshot, and see [Store.SetAside]. It is not wrapped if a
// wait for a file descriptor or a held file was canceled.
var ErrUnreadable error = fate.Label("snapshot file can't be read")

// ErrForeign is wrapped by [Open] for a file of another cluster or group, and by [Receiver.Write]
// for a snapshot of one. Nothing was changed. Correct the configuration, or reject the sender.
var ErrForeign = fate.New(fate.Refused, "snapshot belongs to another cluster or group")

// ErrOffset is wrapped by [Receiver.Write] for data at the wrong offset. The transfer can continue
// at [Receiver.Offset].
var ErrOffset = errors.New("wrong offset")

// ErrIncomplete is wrapped by [Receiver.Finish] if data is missing. The transfer can continue.
var ErrIncomplete = errors.New("snapshot is incomplete")

// ErrStateless is wrapped by [Writer.Write] for a snapshot that was created without state. The
// writer has failed.
var ErrStateless = errors.New("snapshot was created without state")

// errGaveWay is returned by writes to a file that [Store.GiveWay] gave up.
var errGaveWay = fmt.Errorf("the log needed its space: %w", syscall.ENOSPC)
