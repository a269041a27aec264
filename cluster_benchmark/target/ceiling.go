package target

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// counts is the part of a ceiling that is the same for all: there are no replicas.
type counts struct{ frames, entries, bytes, syncs, directSyncs atomic.Uint64 }

// Counters counts the writes that were taken together as a frame.
func (c *counts) Counters() Counters {
	return Counters{Frames: c.frames.Load(), Entries: c.entries.Load(), WALBytes: c.bytes.Load(), WALSyncs: c.syncs.Load(),
		WALDirectSyncs: c.directSyncs.Load()}
}

// Settle has nothing to wait for.
func (*counts) Settle(context.Context) error { return nil }

// Replicas returns nil.
func (*counts) Replicas() []*safety.Machine { return nil }

// ceiling has the engine's own intake, and one goroutine that takes from it and answers.
type ceiling struct {
	counts
	intake  *pipeline.Intake
	ready   chan struct{} // the intake's; Close puts a token in, too
	closing atomic.Bool
	running sync.WaitGroup

	// commit handles the encoded batches before they are answered; nil for ceiling-handoff. end
	// releases what it uses; nil if there is nothing to release.
	commit func(frames [][]byte) error
	end    func() error

	// Owner: the goroutine that takes.
	failure error // the first one of commit; nothing is committed after it
	results []contract.Result
}

func newCeiling() (*ceiling, error) {
	// Ceilings answer one group of writes after the other, and are fastest if it is one batch.
	const frameBytesMax = 1 << 20
	c := &ceiling{ready: make(chan struct{}, 1)}
	var err error
	c.intake, err = pipeline.NewIntake(pipeline.IntakeConfig{Ready: c.ready, FrameBytesMax: frameBytesMax})
	return c, err
}

// serve starts to take writes.
func (c *ceiling) serve() *ceiling {
	// Goroutine: takes and commits the writes; ended and awaited by Close.
	c.running.Go(c.run)
	return c
}

// run answers all waiting writes until the intake is closed. It yields first, so that clients that
// are about to write can do so: that makes batches of hundreds instead of a handful.
func (c *ceiling) run() {
	var batches []*pipeline.Batch
	for last := false; !last; {
		<-c.ready
		runtime.Gosched()
		last = c.closing.Load()
		if batches = c.intake.Take(batches[:0]); len(batches) == 0 {
			continue
		}
		for _, b := range batches {
			c.frames.Add(1)
			c.entries.Add(uint64(b.Entries()))
		}
		if c.commit != nil && c.failure == nil {
			c.failure = c.commit(seal(batches))
		}
		for _, b := range batches {
			c.answer(b)
		}
	}
}

// seal returns the encoded batches.
func seal(batches []*pipeline.Batch) (frames [][]byte) {
	for _, b := range batches {
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
		if err != nil {
			panic("BUG: the intake's limits keep a batch within a frame: " + err.Error())
		}
		frames = append(frames, f.Bytes())
	}
	return frames
}

// answer answers a batch with empty results, or with the failure.
func (c *ceiling) answer(b *pipeline.Batch) {
	if c.failure != nil {
		b.Fail(c.failure)
		return
	}
	for len(c.results) < b.Entries() {
		c.results = append(c.results, contract.Result{})
	}
	b.Answer(c.results[:b.Entries()])
}

// Proposer returns the intake.
func (c *ceiling) Proposer() (load.Proposer, error) { return c.intake, nil }

// Close answers all waiting writes and ends all goroutines.
func (c *ceiling) Close() error {
	c.intake.Close(contract.ErrStopped)
	c.closing.Store(true)
	select {
	case c.ready <- struct{}{}:
	default:
	}
	c.running.Wait()
	if c.end == nil {
		return nil
	}
	return errors.Join(c.failure, c.end())
}

// openNet sends all waiting writes over a TCP connection to another goroutine, and answers them
// when that has replied: one round trip at a time, without parsing.
func openNet() (*ceiling, error) {
	c, err := newCeiling()
	if err != nil {
		return nil, err
	}
	near, far, err := DialLoopback()
	if err != nil {
		return nil, err
	}
	var echoing sync.WaitGroup
	// Goroutine: the far end of the connection; ended and awaited by Close.
	echoing.Go(func() { echo(far) })
	c.end = func() error {
		err := near.Close()
		echoing.Wait()
		return err
	}
	var header [8]byte
	c.commit = func(frames [][]byte) error {
		total := 0
		for _, f := range frames {
			total += len(f)
		}
		binary.LittleEndian.PutUint64(header[:], uint64(total))
		out := append(net.Buffers{header[:]}, frames...)
		if _, err := out.WriteTo(near); err != nil {
			return err
		}
		_, err := io.ReadFull(near, header[:1])
		return err
	}
	return c.serve(), nil
}

// DialLoopback returns both ends of a new connection.
func DialLoopback() (near, far net.Conn, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer listener.Close()
	if near, err = net.Dial("tcp", listener.Addr().String()); err != nil {
		return nil, nil, err
	}
	if far, err = listener.Accept(); err != nil {
		return nil, nil, errors.Join(err, near.Close())
	}
	return near, far, nil
}

// echo answers each message with one byte until the connection is closed.
func echo(far net.Conn) {
	defer far.Close()
	in, header := bufio.NewReaderSize(far, 256<<10), make([]byte, 8)
	for {
		if _, err := io.ReadFull(in, header); err != nil {
			return
		}
		if _, err := in.Discard(int(binary.LittleEndian.Uint64(header))); err != nil {
			return
		}
		if _, err := far.Write(header[:1]); err != nil {
			return
		}
	}
}

const (
	// diskFileBytes is the size of each preallocated file. Writing wraps around at its end: the
	// blocks stay the same, so a sync writes no metadata.
	diskFileBytes = 64 << 20
	// directBytesMax is the size of the largest direct write.
	directBytesMax = 8 << 20
	// groupsMax is how many groups of batches a file may lag behind the majority before it holds up
	// all of them.
	groupsMax = 1 << 14
)

// disk commits batches to several files. A group of them is committed when a majority has synced
// it.
type disk struct {
	*counts
	files []*diskFile
}

// diskFile is a preallocated file with the goroutine that writes it.
type diskFile struct {
	vfs.File
	name   string
	offset int
	pages  []byte     // buffer for direct writes; nil if they go through the page cache
	groups chan group // to be written; closed at the end
}

// group is what is committed together.
type group struct {
	frames [][]byte
	synced chan error // with capacity for the answer of each file
}

func openDisk(files int, dir string, writes wal.WriteMode) (*ceiling, error) {
	c, err := newCeiling()
	if err != nil {
		return nil, err
	}
	k := &disk{counts: &c.counts}
	var writing sync.WaitGroup
	c.commit = k.commit
	c.end = func() (err error) {
		for _, f := range k.files {
			close(f.groups)
		}
		writing.Wait()
		for _, f := range k.files {
			err = errors.Join(err, f.Close(), os.Remove(f.name))
		}
		return err
	}
	zeros := make([]byte, 1<<20)
	for i := range files {
		f := &diskFile{name: filepath.Join(dir, fmt.Sprintf("ceiling-%d", i+1)), groups: make(chan group, groupsMax)}
		if f.File, err = (vfs.OS{}).OpenFile(f.name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return nil, errors.Join(err, c.end())
		}
		k.files = append(k.files, f)
		for range diskFileBytes / len(zeros) {
			err = cmp.Or(err, f.append(zeros))
		}
		if err = cmp.Or(err, f.Sync()); err == nil && writes == wal.WritesDirect {
			err = f.bypassCache()
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("preallocate %d bytes: %w", diskFileBytes, err), c.end())
		}
		// Goroutine: writes and syncs one file; ended and awaited by Close.
		writing.Go(func() { k.write(f) })
	}
	return c.serve(), nil
}

// commit returns when a majority of the files has synced, or the error of a failed file.
func (k *disk) commit(frames [][]byte) error {
	g := group{frames, make(chan error, len(k.files))}
	for _, f := range k.files {
		f.groups <- g
	}
	for range len(k.files)/2 + 1 {
		if err := <-g.synced; err != nil {
			return err
		}
	}
	return nil
}

// write writes everything that waits, with one sync, until the file is closed.
func (k *disk) write(f *diskFile) {
	var err error // the first one, which all later groups get
	for g := range f.groups {
		taken := []group{g}
		for len(f.groups) > 0 {
			taken = append(taken, <-f.groups)
		}
		var frames [][]byte
		for _, g := range taken {
			frames = append(frames, g.frames...)
		}
		for _, frame := range frames {
			k.bytes.Add(uint64(len(frame)))
		}
		k.syncs.Add(1)
		if f.pages != nil {
			k.directSyncs.Add(1)
		}
		err = cmp.Or(err, f.appendAll(frames), f.Sync())
		for _, g := range taken {
			g.synced <- err
		}
	}
}

// bypassCache opens the file again for direct writes, where the file system has them.
func (f *diskFile) bypassCache() error {
	if vfs.CheckDirect(vfs.OS{}, f.name) != nil {
		return nil
	}
	direct, err := vfs.OS{}.OpenFile(f.name, os.O_RDWR|vfs.Direct, 0)
	if err != nil {
		return err
	}
	err = f.Close()
	f.File, f.pages = direct, vfs.Aligned(directBytesMax)
	return err
}

// appendAll writes frames. Direct writes end with a whole page.
func (f *diskFile) appendAll(frames [][]byte) (err error) {
	filled := 0
	for _, frame := range frames {
		if f.pages == nil {
			err = cmp.Or(err, f.append(frame))
			continue
		}
		for len(frame) > 0 {
			n := copy(f.pages[filled:], frame)
			frame = frame[n:]
			if filled += n; filled == len(f.pages) {
				err, filled = cmp.Or(err, f.append(f.pages)), 0
			}
		}
	}
	whole := (filled + vfs.PageBytes - 1) / vfs.PageBytes * vfs.PageBytes
	return cmp.Or(err, f.append(f.pages[:whole]))
}

func (f *diskFile) append(data []byte) error {
	for len(data) > 0 {
		n := min(len(data), diskFileBytes-f.offset)
		if _, err := f.WriteAt(data[:n], int64(f.offset)); err != nil {
			return err
		}
		f.offset = (f.offset + n) % diskFileBytes
		data = data[n:]
	}
	return nil
}
