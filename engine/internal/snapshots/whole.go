package snapshots

import (
	"io"
	"log/slog"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
)

// WriteState writes a captured state, and turns a panic into an error.
//
// If WriteTo reports more bytes than it wrote, it has probably left the rest in a buffer, and warn
// is called. That is no error, because a source that compresses may just count its input. A lower
// count shows no loss.
func WriteState(source pipeline.SnapshotSource, at codec.Index, to io.Writer, warn func(reported, written int64)) error {
	out := &CountingWriter{To: to}
	var reported int64
	err := pipeline.Guard("WriteTo", at, at, func() (err error) {
		reported, err = source.WriteTo(out)
		return err
	})
	if err == nil && !out.failed && reported > out.Written {
		warn(reported, out.Written)
	}
	return err
}

// WarnOfCount returns a function for [WriteState] that logs its warning.
func WarnOfCount(log *slog.Logger) func(reported, written int64) {
	return func(reported, written int64) {
		log.Warn("the state machine's WriteTo reported more bytes than it wrote: if it does not flush, its snapshots lose the state",
			"bytes", written, "reported", reported)
	}
}

// warnOfCount warns once, since every later snapshot would repeat it.
func (g *Group) warnOfCount(reported, written int64) {
	if g.env.Urgent == nil {
		return
	}
	if warned := g.miscounted.Swap(true); !warned {
		WarnOfCount(g.env.Urgent)(reported, written)
	}
}

// CountingWriter counts the bytes that it writes to another writer.
type CountingWriter struct {
	To      io.Writer
	Written int64
	failed  bool
}

func (c *CountingWriter) Write(p []byte) (int, error) {
	n, err := c.To.Write(p)
	c.Written += int64(n)
	c.failed = c.failed || err != nil
	return n, err
}
