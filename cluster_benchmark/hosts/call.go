package hosts

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/xtaci/smux"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/meter"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// windowBytes bounds the data of a call that is in flight.
const windowBytes = 1 << 20

func sessionConfig() *smux.Config {
	c := smux.DefaultConfig()
	// The session's own timeout takes up to twice as long as it says, so a [watchedReader] decides.
	c.KeepAliveInterval, c.KeepAliveTimeout = heartbeat, 24*time.Hour
	// Only version 2 has a window. Without one, a write goes on after its stream is closed, so
	// an aborted call would still send a whole program.
	c.Version, c.MaxStreamBuffer = 2, windowBytes
	return c
}

// pipes joins the standard streams of a process into a connection.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// operation is something that an agent does. The comments name the fields of [request] and [reply].
type operation int

const (
	opDescribe operation = iota // -> Machine, Data, which identifies the running kernel or is empty
	opPut                       // Files, compressed with gzip
	opGet                       // Path -> Data, which is empty if there is no such file
	opEmpty                     // empties the data directory
	opLoad                      // -> Load, since the last such call
	opSync                      // -> Time
	opListen                    // Addresses, Data -> a note once it listens; runs until it is stopped
	opDial                      // Addresses, Data -> Time
	opLoopback                  // Addresses -> Data, the loopback address that the first means there, or empty
	opMeasure                   // Command, Measure -> notes of its progress, then Data
	opNode                      // Host, Path, Files, Data -> a note once it serves; runs until it is stopped
	opMeter                     // starts the pause meter
	opTrace                     // stops it -> Now, and Trace if it has recorded
)

// request begins a call. Each call has a stream of its own. A second request asks the operation to
// stop, and the end of the stream aborts it.
type request struct {
	Op operation
	// Host is the position of the host that is meant, in a request from [Launch].
	Host      int
	Path      string
	Command   []string
	Addresses []string
	Files     map[string][]byte
	Measure   measure.Request
	Data      []byte
}

// reply ends a call, unless it is a note.
type reply struct {
	Note    bool
	Err     *agentError
	Machine result.Machine
	Load    load
	Trace   *meter.Trace
	Now     time.Time
	Time    time.Duration
	Data    []byte
}

// call sends a request, passes the notes on, and returns the reply. When ctx ends it asks the
// operation to stop, and goes on waiting. Errors are [errDisconnected] or an [agentError].
func call(ctx context.Context, stream io.ReadWriteCloser, q request, note func([]byte)) (reply, error) {
	defer stream.Close()
	out, in := gob.NewEncoder(stream), gob.NewDecoder(stream)
	if out.Encode(q) != nil {
		return reply{}, errDisconnected
	}
	// Goroutine: asks the operation to stop; ends with the stream.
	defer context.AfterFunc(ctx, func() { _ = out.Encode(request{}) })() // the reader sees a failure too
	for {
		var r reply
		switch err := in.Decode(&r); {
		case err != nil:
			return reply{}, errDisconnected
		case r.Err != nil:
			return r, r.Err
		case !r.Note:
			return r, nil
		case note != nil:
			note(r.Data)
		}
	}
}

// task is a call as its receiver sees it.
type task struct {
	request
	// stopped ends when the caller asks for that, or with aborted, which ends when the caller is
	// gone.
	stopped, aborted context.Context
	note             func([]byte)
	// sent, if set, counts the bytes that [forward] has sent.
	sent *atomic.Int64
}

// answer is the other end of [call]. The end of ctx aborts the task.
func answer(ctx context.Context, stream io.ReadWriteCloser, do func(*task) (reply, error)) {
	defer stream.Close()
	aborted, abort := context.WithCancel(ctx)
	defer abort()
	stopped, stop := context.WithCancel(aborted)
	defer stop()
	// Goroutine: ends reads and writes that would wait for a lost caller; returns at once.
	defer context.AfterFunc(ctx, func() { _ = stream.Close() })()

	out, in := gob.NewEncoder(stream), gob.NewDecoder(stream)
	t := &task{stopped: stopped, aborted: aborted}
	t.note = func(data []byte) { _ = out.Encode(reply{Note: true, Data: data}) } // the reader sees a failure too
	if in.Decode(&t.request) != nil {
		return
	}
	// Goroutine: listens to the caller; ends with the stream.
	go func() {
		for in.Decode(new(request)) == nil {
			stop()
		}
		abort()
	}()
	r, err := do(t)
	if err != nil {
		r.Err = &agentError{err.Error(), errors.Is(err, measure.ErrUnsupported)}
	}
	_ = out.Encode(r) // fails only if the caller is gone
}

// forward hands a task to the other end of a session.
func forward(t *task, to *smux.Session) (reply, error) {
	stream, err := to.OpenStream()
	if err != nil {
		return reply{}, errDisconnected
	}
	// Goroutine: passes an abort on; returns at once.
	defer context.AfterFunc(t.aborted, func() { _ = stream.Close() })()
	if t.sent != nil {
		return call(t.stopped, countedStream{stream, t.sent}, t.request, t.note)
	}
	return call(t.stopped, stream, t.request, t.note)
}
