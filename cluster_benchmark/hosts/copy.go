package hosts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzip"
)

// packed is a program as it is, and compressed. The format is gzip, which a host can unpack before
// it has the suite.
type packed struct{ plain, compressed []byte }

// gzipLevel is the last that makes programs much smaller.
const gzipLevel = 7

func pack(path string) (p packed, err error) {
	if p.plain, err = os.ReadFile(path); err != nil {
		return p, err
	}
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzipLevel)
	if err != nil {
		return p, err
	}
	_, err = w.Write(p.plain)
	err = errors.Join(err, w.Close())
	p.compressed = out.Bytes()
	return p, err
}

// writePrograms is [writeFiles] for compressed files.
func writePrograms(files map[string][]byte) error {
	plain := map[string][]byte{}
	for name, data := range files {
		r, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			return err
		}
		if plain[name], err = io.ReadAll(r); err != nil {
			return err
		}
	}
	return writeFiles(plain)
}

// upload has the bytes of a program that one host gets, and how many of them have been sent.
type upload struct{ size, sent atomic.Int64 }

// copyToEach compresses a program, calls send for all hosts at once, and shows the progress.
func (c *Cluster) copyToEach(ctx context.Context, name string, program Program, send func(context.Context, *host, packed, *upload) error) error {
	c.Show("compressing " + name)
	files := map[string]packed{}
	for platform, path := range program {
		file, err := pack(path)
		if err != nil {
			return err
		}
		files[platform] = file
	}
	uploads := make([]upload, len(c.hosts))
	for i, h := range c.hosts {
		uploads[i].size.Store(int64(len(files[h.platform].compressed)))
	}
	var meter sync.WaitGroup
	defer meter.Wait()
	copying, stop := context.WithCancel(ctx)
	defer stop()
	// Goroutine: shows the progress; ended and awaited above.
	meter.Go(func() { c.showUploads(copying, name, uploads) })
	return c.each(ctx, func(ctx context.Context, h *host) error {
		return send(ctx, h, files[h.platform], &uploads[slices.Index(c.hosts, h)])
	})
}

// The progress of a copy is shown at the first interval. Without a live line, it is told at the
// second.
const (
	showInterval = 200 * time.Millisecond
	tellInterval = 5 * time.Second
)

func (c *Cluster) showUploads(ctx context.Context, name string, uploads []upload) {
	text := func() string {
		var sent, size int64
		for i := range uploads {
			sent += min(uploads[i].sent.Load(), uploads[i].size.Load()) // a request has a few more bytes
			size += uploads[i].size.Load()
		}
		return fmt.Sprintf("copying %s to the hosts: %.1f of %.1f MB, %d %%", name, float64(sent)/1e6, float64(size)/1e6, 100*sent/max(1, size))
	}
	say, interval := c.Tell, tellInterval
	if c.Live {
		say, interval = c.Show, showInterval
	}
	c.Show(text())
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			say(text())
		case <-ctx.Done():
			c.Show(text())
			return
		}
	}
}

// countedStream counts the bytes of a long write as they leave.
type countedStream struct {
	io.ReadWriteCloser
	sent *atomic.Int64
}

const pieceBytes = 32 << 10

func (s countedStream) Write(data []byte) (written int, err error) {
	for piece := range slices.Chunk(data, pieceBytes) {
		n, err := s.ReadWriteCloser.Write(piece)
		written += n
		s.sent.Add(int64(n))
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
