package offline

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"sync"
	"weak"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/wal/snapshot"
)

// Destination is the group for which a state is read.
type Destination struct {
	Cluster string
	Group   codec.GroupID
}

// ReadState passes the state in a program's reader to use. Programs repeat a failed call with the same
// reader, and the rest of a state may pass for a whole one. So after an error the reader is put back
// where it was; one that can't be is refused the next time. call names the program's call.
func ReadState(call string, to Destination, state io.Reader, use func(io.Reader) error) error {
	switch r := state.(type) {
	case *snapshot.Reader:
		return use(&fromStart{export: r})
	case *bytes.Buffer:
		unread := bytes.NewReader(r.Bytes())
		err := use(unread)
		if err == nil {
			r.Next(r.Len() - unread.Len())
		}
		return err
	case io.ReadSeeker:
		// A pipe is a file too, but can't seek.
		if start, err := r.Seek(0, io.SeekCurrent); err == nil {
			return readSeeker(call, r, start, use)
		}
	}
	return readStream(call, to, state, use)
}

// fromStart rewinds an export at the first read, since one call may read it for several groups.
type fromStart struct {
	export *snapshot.Reader
	begun  bool
}

func (f *fromStart) Read(p []byte) (int, error) {
	if !f.begun {
		if err := f.export.Rewind(); err != nil {
			return 0, err
		}
		f.begun = true
	}
	return f.export.Read(p)
}

func readSeeker(call string, r io.ReadSeeker, start int64, use func(io.Reader) error) error {
	watched := &headReader{Reader: r}
	if start > 0 {
		watched.ifEmpty = fault.Argument(call, fmt.Sprintf("a reader that is at its end, after %d bytes", start), "one at the start of the state")
	}
	err := use(watched)
	if err != nil && len(watched.head) > 0 {
		if _, seekErr := r.Seek(start, io.SeekStart); seekErr != nil {
			return fmt.Errorf("%w; open the state again, since its reader can't go back: %s", err, seekErr.Error())
		}
	}
	return err
}

// spentStream is a reader of which a failed call has read a part.
type spentStream struct {
	reader weak.Pointer[byte]
	to     Destination // an archive's reader may go on with the state of another group
}

// spentStreams maps them to the first bytes of their states. It is global because the call may be repeated on another node.
var spentStreams sync.Map

func readStream(call string, to Destination, r io.Reader, use func(io.Reader) error) error {
	v := reflect.ValueOf(r)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return use(r)
	}
	address := (*byte)(v.UnsafePointer())
	key := spentStream{weak.Make(address), to}
	if head, spent := spentStreams.Load(key); spent {
		// The program may have reset it.
		again := make([]byte, len(head.([]byte)))
		if _, err := io.ReadFull(r, again); err != nil || !bytes.Equal(again, head.([]byte)) {
			return fault.Argument(call, fmt.Sprintf("the %T that a failed call has read from", r), "a new reader at the start of the state")
		}
		r = io.MultiReader(bytes.NewReader(again), r)
	}
	watched := &headReader{Reader: r}
	err := use(watched)
	if err == nil {
		spentStreams.Delete(key)
	} else if len(watched.head) > 0 {
		spentStreams.Store(key, watched.head)
		runtime.AddCleanup(address, func(key spentStream) { spentStreams.Delete(key) }, key)
	}
	return err
}

// headBytes is how much of a state must repeat to show that a reader is at its start again.
const headBytes = 64 << 10

// headReader keeps the first bytes that were read.
type headReader struct {
	io.Reader
	head    []byte
	ifEmpty error // if not nil, it takes the place of an io.EOF before the first byte
}

func (c *headReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.head = append(c.head, p[:min(n, headBytes-len(c.head))]...)
	if err == io.EOF && len(c.head) == 0 && c.ifEmpty != nil {
		err = c.ifEmpty
	}
	return n, err
}
