package load

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/codec"
)

// Reader makes linearizable reads.
type Reader interface {
	// Read returns the index of the last entry in the state that it has read.
	Read(ctx context.Context) (codec.Index, error)
}

// ReadSource is a [Source] for reads, too.
type ReadSource interface {
	Source
	// Reader returns the current reader for a client, whose number is counted within its group.
	// Clients ask for it at the start and after each failed read.
	Reader(client int) (Reader, error)
}

// reading has a client's data for reads.
//
// Owner: the client's goroutine, or in an open loop its second one, until that has ended.
type reading struct {
	source  ReadSource
	reader  Reader
	client  int
	chance  *rand.Rand
	to      *latencies
	samples []sample
	seen    result.Reads // without latencies
	failure error        // the first
}

// newReading returns nil without reads. The order of reads and writes is the same in every run.
func newReading(r *Run, client int) *reading {
	if r.cfg.ReadRatio == 0 {
		return nil
	}
	return &reading{
		source: r.groups[client%len(r.groups)].source.(ReadSource), client: client, to: r.reads,
		chance: rand.New(rand.NewPCG(uint64(client), 2)), samples: make([]sample, 0, samplesMax),
	}
}

// acknowledge raises the index that later reads must see.
func (g *group) acknowledge(index codec.Index) {
	for {
		newest := g.acknowledged.Load()
		if uint64(index) <= newest || g.acknowledged.CompareAndSwap(newest, uint64(index)) {
			return
		}
	}
}

// openReads makes reads as they become due. One that fails is made again while its clock goes on.
func (c *client) openReads() {
	if !c.findReader() {
		return
	}
	defer c.reads.deliver()
	for {
		due, ok := c.run.readSchedule.take()
		if !ok {
			return
		}
		for _, answered := c.read(due); !answered; _, answered = c.read(due) {
			if !c.readAgain() {
				c.reads.seen.Errors++
				return
			}
		}
	}
}

// readAgain is again for reads.
func (c *client) readAgain() bool { return c.pause() && c.findReader() }

// read makes one read and returns the time of its answer, or false if it failed. It must see every
// write that was acknowledged to any client of the group before.
func (c *client) read(issued int64) (int64, bool) {
	r := c.reads
	least := c.group.acknowledged.Load()
	index, err := r.reader.Read(context.Background())
	if err != nil {
		note(&r.failure, err)
		return 0, false
	}
	if uint64(index) < least {
		if r.seen.Stale++; r.seen.Stale == 1 {
			r.seen.FirstStale = fmt.Sprintf("a read of client %d got the state at index %d, after a put had been acknowledged at index %d",
				r.client, index, least)
		}
	}
	now := c.run.now()
	if now >= c.run.warmEnd {
		if now < c.run.end.Load() {
			r.seen.Ops++
		}
		if r.samples = append(r.samples, sample{now - issued, 1}); len(r.samples) == samplesMax {
			r.deliver()
		}
	}
	return now, true
}

// findReader is find for reads.
func (c *client) findReader() bool {
	r := c.reads
	return c.seek(&r.failure, func() (err error) {
		r.reader, err = r.source.Reader(r.client / len(c.run.groups))
		return err
	})
}

func (r *reading) deliver() {
	r.to.add(beyond, r.samples)
	r.samples = r.samples[:0]
}

// sumReads returns the sum over the clients; nil if there were no reads.
func (r *Run) sumReads(duration time.Duration) *result.Reads {
	if r.cfg.ReadRatio == 0 {
		return nil
	}
	sum := &result.Reads{}
	if r.readSchedule != nil {
		sum.Generator = r.readSchedule.finish(r.reads.total)
	}
	sum.Latency, sum.Histogram = result.NewLatency(r.reads.total), result.Encode(r.reads.total)
	for _, c := range r.clients {
		seen := &c.reads.seen
		sum.Ops += seen.Ops
		sum.Errors += seen.Errors
		sum.Stale += seen.Stale
		sum.FirstStale = cmp.Or(sum.FirstStale, seen.FirstStale)
		if failure := c.reads.failure; failure != nil && sum.FirstError == "" {
			sum.FirstError = failure.Error()
		}
	}
	sum.PerS = float64(sum.Ops) / max(duration.Seconds(), 1e-9)
	return sum
}
