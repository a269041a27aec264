package simulation

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
)

// Independent random streams of a seed. Each class of faults has two more (see [faults]), so that
// leaving one out changes the others as little as possible.
const (
	streamShape uint64 = 1 + iota
	streamNetwork
	streamDisk
	streamWorkload
	streamNodes
	streamAdmin
	streamGroup
	streamTested
	streamLasting
	streamClasses      = 1000
	streamClassesDrawn = 2000
)

func stream(seed, id uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, id)) }

// logUniform returns a number between low and high whose logarithm is uniformly distributed.
func logUniform(r *rand.Rand, low, high float64) float64 {
	return low * math.Pow(high/low, r.Float64())
}

func logDuration(r *rand.Rand, low, high time.Duration) time.Duration {
	return time.Duration(logUniform(r, float64(low), float64(high)))
}

// exponential returns a random duration with the given mean, at most twenty times that.
func exponential(r *rand.Rand, mean time.Duration) time.Duration {
	return min(time.Duration(r.ExpFloat64()*float64(mean)), 20*mean)
}

// shape describes the cluster of a seed. Its limits and files are tiny, so that a short run reaches
// them all.
type shape struct {
	mode          codec.VoteMode
	membership    codec.Membership // initial
	initializeAll bool             // initialize every voter, not only the first
	timeout       time.Duration
	heartbeat     time.Duration
	diskStall     time.Duration
	preVotes      int  // how many of four nodes use pre-votes
	restores      bool // leaders campaign at once after a restart
	reverts       bool // leaders refill nodes that lost acknowledged entries, without a request
	revertsTwo    bool // two nodes may be restored at a time
	windowBytes   int
	windowFrames  int
	segmentBytes  int
	reclaim       int // percent of a file that must be obsolete before the rest is rewritten
	recentBytes   int
	compression   codec.Compression
	delay         time.Duration // mean latency of a message without faults
	flush         time.Duration // mean duration of a group commit
	beside        time.Duration // mean duration of a step of work beside the rounds, such as writing a snapshot
	clients       int
	gap           time.Duration // mean time between two proposals of a client
	batch         int           // maximum entries per proposal
	data          int           // maximum bytes per entry
	quietAtEnd    bool          // clients stop before the faults end
	events        int           // number of events with faults

	applyLag                  time.Duration // mean duration of a pass of the applier; 0 for none
	leaseReads                bool
	sessionsMax, sessionBytes uint64      // maximum sessions, and bytes of answers kept for each
	pieceBytes                int         // maximum snapshot data per message, and per chunk of its file
	piecesSent, snapshotsSent int         // parts in flight per peer, and peers at a time
	receiveBytes              int         // limit for packets waiting in a node
	sendRate                  int         // for snapshots, in bytes per second; negative for no limit
	snapshotEvery             codec.Index // entries between two snapshots
	compare                   contract.Comparison
	tick                      time.Duration // the longest time between two entries; 0 if entries have no time

	// unappliedBytes and forwardBytes are the limits of a node's queues. overloads says that the
	// run ends with overload.
	unappliedBytes, forwardBytes int
	overloads                    bool
}

func drawShape(seed uint64) shape {
	r := stream(seed, streamShape)
	mode := codec.VoteMode(1 + r.IntN(2))
	voters := []int{1, 2, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7}[r.IntN(14)]
	learners := []int{0, 0, 1, 1, 2}[r.IntN(5)]
	timeout := logDuration(r, 80*time.Millisecond, 400*time.Millisecond)
	stall := time.Duration(0)
	if r.IntN(2) == 0 {
		stall = logDuration(r, timeout/2, 6*timeout)
	}
	h := shape{
		mode:          mode,
		membership:    firstMembership(r, mode, firstIDs(voters+learners), voters),
		initializeAll: r.IntN(2) == 0,
		timeout:       timeout,
		heartbeat:     timeout / time.Duration(2+r.IntN(6)),
		diskStall:     stall,
		preVotes:      []int{0, 2, 3, 4, 4}[r.IntN(5)],
		restores:      r.IntN(2) == 0,
		reverts:       r.IntN(2) == 0,
		windowBytes:   int(logUniform(r, 100, 64<<10)),
		windowFrames:  int(logUniform(r, 1, 65)),
		segmentBytes:  int(logUniform(r, 4<<10, 64<<10)),
		recentBytes:   int(logUniform(r, 64, 64<<10)),
		compression:   []codec.Compression{codec.CompressionNone, codec.CompressionNone, codec.CompressionNone, codec.CompressionS2, codec.CompressionZstd}[r.IntN(5)],
		delay:         logDuration(r, 50*time.Microsecond, 4*time.Millisecond),
		flush:         logDuration(r, 100*time.Microsecond, 10*time.Millisecond),
		clients:       1 + r.IntN(8),
		gap:           logDuration(r, 20*time.Millisecond, 400*time.Millisecond),
		batch:         1 + r.IntN(6),
		data:          int(logUniform(r, 16, 400)),
		quietAtEnd:    r.IntN(4) == 0,
		events:        int(logUniform(r, 3500, 19000)),
		applyLag:      []time.Duration{0, 0, logDuration(r, 100*time.Microsecond, 20*time.Millisecond)}[r.IntN(3)],
		leaseReads:    r.IntN(2) == 0,
		sessionsMax:   []uint64{1, 1, 2, 4}[r.IntN(4)],
		sessionBytes:  []uint64{0, 8, 64, 1 << 20}[r.IntN(4)],
		pieceBytes:    int(logUniform(r, snapshot.ChunkBytesMin, 8<<10)),
		receiveBytes:  int(logUniform(r, 500, 256<<10)),
		piecesSent:    1 + r.IntN(4),
		snapshotsSent: 1 + r.IntN(3),
		sendRate:      []int{-1, -1, int(logUniform(r, 100<<10, 10<<20))}[r.IntN(3)],
		snapshotEvery: codec.Index(logUniform(r, 5, 250)),
		reclaim:       []int{1, 1, 1, wal.ReclaimPercentMin, wal.ReclaimPercentDefault, wal.ReclaimPercentMax}[r.IntN(6)],
	}
	if r.IntN(3) > 0 {
		h.segmentBytes = int(logUniform(r, 100, wal.SegmentBytesMin)) // so that files are created and released all the time
	}
	h.compare = []contract.Comparison{contract.CompareOff, contract.CompareResults, contract.CompareDigests}[r.IntN(3)]
	if h.compare == contract.CompareResults && h.events%3 > 0 {
		h.compare = contract.CompareDefault
	}
	h.beside = h.flush / 4
	h.unappliedBytes, h.forwardBytes = unappliedBytesMax, forwardBytesMax
	h.revertsTwo = r.IntN(4) == 0
	if r.IntN(2) == 0 {
		h.tick = logDuration(r, timeout, 20*timeout)
	}
	return h
}

func firstIDs(count int) []codec.NodeID {
	ids := make([]codec.NodeID, count)
	for i := range ids {
		ids[i] = codec.NodeID(i + 1)
	}
	return ids
}

// drawKeep returns how many entries a node keeps before its newest snapshot's end.
func drawKeep(r *rand.Rand) codec.Index { return []codec.Index{0, 0, 0, 1, 3, 10, 80}[r.IntN(7)] }

func (h *shape) drawSwitches(r *rand.Rand) (restoreLeader bool, s consensus.Switches) {
	return h.restores && r.IntN(4) > 0, consensus.Switches{NoPreVote: r.IntN(4) >= h.preVotes}
}

// frameBytes is the size at which a batch becomes a frame.
func (h *shape) frameBytes() int { return h.batch * (h.data + 64) }
