package live

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// WriteExport writes what this member has applied as an archive.
func (srv *Server) WriteExport(ctx context.Context, to io.Writer) (codec.LogID, error) {
	out := &endingWriter{Writer: to, ending: srv.ending(ctx)}
	return srv.exportTo(ctx, func(store *snapshot.Store, info snapshot.Info) (begun bool, err error) {
		err = store.WriteExport(info, out)
		return out.begun, err
	})
}

// Export writes what this member has applied to a directory.
func (srv *Server) Export(ctx context.Context, dir string) (codec.LogID, error) {
	return srv.exportTo(ctx, func(store *snapshot.Store, info snapshot.Info) (begun bool, err error) {
		// A failed export removes what it has written, so it never counts as begun.
		return false, store.Export(info, &endingFS{vfs.NewOwned(dir, nil), srv.ending(ctx)}, dir)
	})
}

// exportTriesMax keeps an export from filling a disk that can read none of its snapshots.
const exportTriesMax = 4

// exportTo takes a snapshot and writes it. An unreadable snapshot is set aside, and another one is
// taken, unless write reports that it has begun: its output can't be taken back then.
func (srv *Server) exportTo(
	ctx context.Context, write func(*snapshot.Store, snapshot.Info) (begun bool, err error),
) (codec.LogID, error) {
	const full = true
	damaged := 0
	for {
		info, err := srv.TakeSnapshot(ctx, full)
		if err != nil {
			return codec.LogID{}, AsNotDone(err)
		}
		store := srv.loop.Snapshots.Store()
		begun, err := write(store, info)
		unreadable := snapshots.Unreadable(err)
		switch {
		case begun && !unreadable:
			return info.Base.ID, err
		case errors.Is(err, snapshot.ErrNotHeld):
			// Newer snapshots replaced this one before it was opened.
			continue
		case !unreadable:
			return info.Base.ID, err
		}
		if store.Verify(info) == nil {
			// The snapshot is intact: the error was transient, or came from the program's writer.
			return info.Base.ID, err
		}

		damaged++
		srv.loop.Logs.Snapshots.Error(`snapshot is damaged and will not be exported; see "Damaged snapshots" in docs/operations.md`,
			"snapshot", info.Base.ID, "error", err)
		asideErr := srv.loop.Snapshots.SetAside(info, err)
		if asideErr != nil && !errors.Is(asideErr, snapshot.ErrNotHeld) {
			return info.Base.ID, asideErr
		}
		if begun || damaged >= exportTriesMax {
			return info.Base.ID, err
		}
		// The state machine itself is intact, so another snapshot may succeed.
	}
}

// ending makes writes fail once ctx is done or the node stops.
type ending struct {
	ctx     context.Context
	done    <-chan struct{}
	stopped func() error
}

func (srv *Server) ending(ctx context.Context) ending {
	return ending{ctx, srv.Stopped, srv.StoppedErr}
}

func (e *ending) err() error {
	select {
	case <-e.ctx.Done():
		return pipeline.EndedWaiting(e.ctx, "the state to be written")
	case <-e.done:
		return e.stopped()
	default:
		return nil
	}
}

// endingFS is a file system whose writes fail once ctx is done or the node stops.
type endingFS struct {
	vfs.FS
	ending
}

func (e *endingFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := e.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &endingFile{f, &e.ending}, nil
}

type endingFile struct {
	vfs.File
	ending *ending
}

func (e *endingFile) WriteAt(p []byte, at int64) (int, error) {
	if err := e.ending.err(); err != nil {
		return 0, err
	}
	return e.File.WriteAt(p, at)
}

// endingWriter is a writer that fails once ctx is done or the node stops.
type endingWriter struct {
	io.Writer
	ending
	begun bool // something may have been written
}

func (e *endingWriter) Write(p []byte) (int, error) {
	if err := e.err(); err != nil {
		return 0, err
	}
	e.begun = true
	return e.Writer.Write(p)
}

// ExpectBytes passes on the length of an archive; see Raft.WriteExport.
func (e *endingWriter) ExpectBytes(n int64) {
	if sized, ok := e.Writer.(snapshot.SizedWriter); ok {
		sized.ExpectBytes(n)
	}
}
