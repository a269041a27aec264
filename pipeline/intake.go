package pipeline

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/share"
	"github.com/millrace/millrace/pipeline/session"
)

// EntryOverhead is counted for each waiting entry in addition to its bytes, for its answer and bookkeeping, so that
// empty entries are bounded too. The stack of a blocked caller is not included.
const EntryOverhead = 192

// IntakeConfig holds the limits of an [Intake].
type IntakeConfig struct {
	// BytesMax limits the bytes of the entries that wait to be taken, with [EntryOverhead] for each. An empty Intake
	// accepts a call of any size. 0 means 64 MiB: half a second of the fastest disk this was tuned on.
	BytesMax int
	// FrameBytesMax is the size in bytes at which a batch is closed and the next one begun. 0 means 128 KiB:
	// larger writes gain nothing, and delay those behind them.
	FrameBytesMax int
	// FrameEntriesMax is the number of entries at which a batch is closed. 0 means 65,536.
	FrameEntriesMax int
	// ProposalBytesMax limits one proposal in bytes. 0 means 16 MiB.
	ProposalBytesMax int
	// Ready, of capacity 1, receives a token when something is waiting. If nil, the Intake creates it.
	Ready chan struct{}
	// Wake, if not nil, is called instead of sending a token to Ready, on the caller's goroutine. It must not block.
	Wake func()
	// Sampling selects calls to trace through the stages.
	Sampling Sampling
	// Part is this group's part of a limit for the intakes of several groups, which then replaces BytesMax as the limit of what
	// waits. Nil: there is none.
	Part *share.Part
}

func (c IntakeConfig) withDefaults() (IntakeConfig, error) {
	for _, f := range []struct {
		name       string
		value      *int
		byDefault  int
		min, limit int
	}{
		{"BytesMax", &c.BytesMax, 64 << 20, 1, min(1<<40, math.MaxInt)},
		{"FrameBytesMax", &c.FrameBytesMax, 128 << 10, 1, codec.FrameBodyMax / 2},
		{"FrameEntriesMax", &c.FrameEntriesMax, 65_536, 1, codec.FrameEntriesMax},
		{"ProposalBytesMax", &c.ProposalBytesMax, 16 << 20, 0, codec.FrameBodyMax / 2},
	} {
		if *f.value == 0 {
			*f.value = f.byDefault
		}
		if *f.value < f.min || *f.value > f.limit {
			return c, fmt.Errorf("%s is %d, want %d to %d", f.name, *f.value, f.min, f.limit)
		}
	}
	if c.Ready == nil {
		c.Ready = make(chan struct{}, 1)
	}
	return c, nil
}

// Proposal is an entry for [Intake.Submit], with options that [Intake.Propose] doesn't have.
type Proposal struct {
	Data []byte
	// Kind is the entry's kind, which must be one that carries commands. 0 means normal.
	Kind codec.EntryKind
	// IfLeader, if not zero, is the only leadership under which the entry may be appended; see [Batch.IfLeader].
	IfLeader codec.LeaderID
	// Committed, if not nil, is called with the entry's log id once it is committed and before it is applied, by the
	// goroutine that took the batch ([Batch.TakeNotices]). It isn't called if the proposal fails before that.
	Committed func(codec.LogID)
	// Observe, if not nil, receives the times of this proposal's stages, like [Sampling].Observe.
	Observe func(StageTime)
	// Unordered lets later calls overtake a proposal of [Intake.SubmitAsync], like one of a blocking call. It is for
	// proposals whose callers wait elsewhere.
	Unordered bool
}

// Intake collects proposals into batches. Any goroutine may propose; one goroutine takes the batches.
type Intake struct {
	cfg    IntakeConfig
	calls  callPool
	copies chan struct{} // one token per call that copies without the lock
	_      [64]byte      // keeps the fields that callers only read off the cache lines that they write

	// mu guards the fields below. With a lock instead of an owner, callers encode their own entries, and the
	// goroutine that takes them pays per batch. Larger entries than largeBytes are copied outside: a hundred callers
	// with a megabyte each would delay the leader for half of its lease.
	mu      sync.Mutex
	filling filling
	copying int // bytes that large calls are copying without the lock
	err     error
	called  bool
	callAt  int // waiting bytes at which it gets one
	sample  sampler
	space   chan struct{} // closed when batches are taken; nil when nobody waits for room

	refused Refused

	bytes atomic.Int64 // of entries that wait or are being copied, with overhead; changed under the lock, read without
}

// largeBytes is the size from which a call copies its entries without the lock, into batches of its own.
const largeBytes = 32 << 10

// Refused counts the proposals that an [Intake] refused, by reason.
type Refused struct {
	Full     uint64 // there was no room, immediately or until the caller's context ended
	TooLarge uint64 // above the limit of one proposal, or of a batch
}

// NewIntake returns an empty Intake. If a limit is out of range, the error names the field.
func NewIntake(cfg IntakeConfig) (*Intake, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("intake: %w", err)
	}
	return &Intake{cfg: cfg, sample: newSampler(cfg.Sampling), copies: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}, nil
}

// Propose copies data into the open batch and waits for the answer. Nothing was proposed after [ErrTooLarge],
// [ErrStopped], or a [ContextError], which means that there was no room in time. If the context ends later, the error
// is an [UnknownError]. Others are those passed to [Batch.Fail].
func (in *Intake) Propose(ctx context.Context, data []byte) (Result, error) {
	if err := in.checkSize(len(data)); err != nil {
		return Result{}, err
	}
	c := in.calls.get(1)
	if err := in.enter(ctx, true, waiter{call: c}, plain, nil, nil, data); err != nil {
		c.release()
		return Result{}, err
	}
	return c.waitOne(ctx)
}

// Submit is [Intake.Propose] for an entry with options.
func (in *Intake) Submit(ctx context.Context, p *Proposal) (Result, error) {
	t, err := in.checkProposal(p)
	if err != nil {
		return Result{}, err
	}
	c := in.calls.get(1)
	if err := in.enter(ctx, true, waiter{call: c}, t, p.Committed, p.Observe, p.Data); err != nil {
		c.release()
		return Result{}, err
	}
	return c.waitOne(ctx)
}

// SubmitAsync is [Intake.ProposeAsync] for an entry with options.
func (in *Intake) SubmitAsync(p *Proposal, fn func(Result, error)) error {
	t, err := in.checkProposal(p)
	if err != nil {
		return err
	}
	return in.enter(context.Background(), false, waiter{fn: fn, ordered: !p.Unordered}, t, p.Committed, p.Observe, p.Data)
}

func (in *Intake) checkProposal(p *Proposal) (attrs, error) {
	t := attrs{p.Kind, p.IfLeader}
	if t.kind == 0 {
		t.kind = codec.EntryNormal
	}
	if !t.kind.Commands() {
		return t, fmt.Errorf("proposal of kind %v, want a kind that carries commands: normal, session or restore", t.kind)
	}
	size := len(p.Data)
	if t.kind == codec.EntrySession {
		size = max(0, size-session.HeaderBytesMax) // the session's header isn't the caller's data
	}
	return t, in.checkSize(size)
}

// ProposeBatch proposes several entries, which follow each other in the log unless a frame's limit separates them. It
// returns all results or one error; after an [UnknownError] some entries may have been committed. A batch larger than
// BytesMax fails with [ErrTooLarge]. Other errors are those of [Intake.Propose].
func (in *Intake) ProposeBatch(ctx context.Context, datas [][]byte) ([]Result, error) {
	return in.SubmitBatch(ctx, datas, nil)
}

// SubmitBatch is [Intake.ProposeBatch] with [Proposal].Observe, which may be nil. It receives the times of the batch's last entry.
func (in *Intake) SubmitBatch(ctx context.Context, datas [][]byte, observe func(StageTime)) ([]Result, error) {
	if len(datas) == 0 {
		return nil, nil
	}
	total := 0
	for _, data := range datas {
		if err := in.checkSize(len(data)); err != nil {
			return nil, err
		}
		total += len(data)
	}
	if total > in.cfg.BytesMax {
		in.noteTooLarge(len(datas))
		return nil, fmt.Errorf("batch of %d bytes, limit %d: %w", total, in.cfg.BytesMax, ErrTooLarge)
	}
	c := in.calls.get(len(datas))
	if err := in.enter(ctx, true, waiter{call: c}, plain, nil, observe, datas...); err != nil {
		c.release()
		return nil, err
	}
	if err := c.wait(ctx); err != nil {
		return nil, err
	}
	results, err := c.results, c.err
	if len(datas) == 1 {
		results = []Result{c.one[0]}
	}
	c.release()
	if err != nil {
		return nil, err
	}
	return results, nil
}

// ProposeAsync proposes data and returns at once. fn receives the answer on the applier's goroutine; it must not
// block, but may propose again. If ProposeAsync returns an error, fn is never called: a [BusyError] when there is no
// room, [ErrTooLarge] or [ErrStopped].
func (in *Intake) ProposeAsync(data []byte, fn func(Result, error)) error {
	if fn == nil {
		return errors.New("ProposeAsync: fn is nil, want a function")
	}
	if err := in.checkSize(len(data)); err != nil {
		return err
	}
	return in.enter(context.Background(), false, waiter{fn: fn, ordered: true}, plain, nil, nil, data)
}

func (in *Intake) checkSize(size int) error {
	if size > in.cfg.ProposalBytesMax {
		in.noteTooLarge(1)
		return fmt.Errorf("proposal of %d bytes, limit %d: %w", size, in.cfg.ProposalBytesMax, ErrTooLarge)
	}
	return nil
}

func (in *Intake) noteTooLarge(proposals int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.refused.TooLarge += uint64(proposals)
}

// Refused returns the number of proposals refused so far.
func (in *Intake) Refused() Refused {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.refused
}

// enter adds entries to batches. If there is no room, it waits if block is set, else returns a [BusyError].
func (in *Intake) enter(
	ctx context.Context, block bool, w waiter, t attrs, committed func(codec.LogID), observe func(StageTime), datas ...[]byte,
) error {
	total := len(datas) * EntryOverhead
	for _, data := range datas {
		total += len(data)
	}
	if ctx.Err() != nil {
		return EndedWaiting(ctx, "a proposal to be taken")
	}
	in.mu.Lock()
	trace := in.sample.call()
	if observe != nil {
		trace = trace.also(observe)
	}
	for in.err == nil && in.bytes.Load() > 0 && int(in.bytes.Load())+total > in.cfg.Part.Max(in.cfg.BytesMax) {
		err := error(nil)
		if block {
			err = in.awaitSpace(ctx)
		} else {
			err = &BusyError{What: "intake", Bytes: int(in.bytes.Load()), Limit: in.cfg.Part.Max(in.cfg.BytesMax)}
		}
		if err != nil {
			in.refused.Full += uint64(len(datas))
			in.mu.Unlock()
			return err
		}
	}
	if in.err != nil {
		err := in.err
		in.mu.Unlock()
		return err
	}
	if trace != nil {
		w.follow(trace)
	}
	in.count(total)
	if total < largeBytes {
		in.filling.add(&in.cfg, w, t, trace, committed, datas)
	} else if err := in.addLarge(total, w, t, trace, committed, datas); err != nil {
		in.mu.Unlock()
		return err
	}
	first := !in.called && int(in.bytes.Load()) >= in.callAt
	in.called = in.called || first
	in.mu.Unlock()
	if first {
		in.wake()
	}
	return nil
}

func (in *Intake) wake() {
	if in.cfg.Wake != nil {
		in.cfg.Wake()
		return
	}
	select {
	case in.cfg.Ready <- struct{}{}:
	default:
	}
}

// count changes the number of waiting bytes. The lock is held.
func (in *Intake) count(bytes int) {
	in.bytes.Add(int64(bytes))
	in.cfg.Part.Add(bytes)
}

// addLarge copies the entries of a large call without the lock, which the caller holds before and after. It fails if
// the intake was closed meanwhile.
//
// Only a few calls copy at once; the others are parked. Otherwise hundreds of runnable goroutines could delay the
// leader's loop for up to a second on a busy machine.
func (in *Intake) addLarge(total int, w waiter, t attrs, trace *Trace, committed func(codec.LogID), datas [][]byte) error {
	in.copying += total
	in.mu.Unlock()
	in.copies <- struct{}{}
	large := filling{hint: min(total, in.cfg.FrameBytesMax) + codec.FrameHeaderSize}
	large.add(&in.cfg, w, t, trace, committed, datas)
	<-in.copies
	in.mu.Lock()
	if in.copying -= total; in.err != nil {
		in.count(-total)
		return in.err
	}
	if f := &in.filling; f.open != nil {
		f.closed = append(f.closed, f.open)
	}
	in.filling.closed, in.filling.open = append(in.filling.closed, large.closed...), large.open
	return nil
}

// awaitSpace is called and returns with the lock held.
func (in *Intake) awaitSpace(ctx context.Context) error {
	if in.space == nil {
		in.space = make(chan struct{})
	}
	space := in.space
	in.mu.Unlock()
	defer in.mu.Lock()
	select {
	case <-space:
		return nil
	case <-ctx.Done():
		return EndedWaiting(ctx, "room for a proposal")
	}
}

// Ready returns the channel that receives a token when something is waiting that the last [Intake.Take] didn't
// return.
func (in *Intake) Ready() <-chan struct{} { return in.cfg.Ready }

// Bytes returns the size of the waiting entries, with [EntryOverhead] for each.
func (in *Intake) Bytes() int { return int(in.bytes.Load()) }

// BytesMax returns the limit for waiting entries; see [IntakeConfig].
func (in *Intake) BytesMax() int { return in.cfg.BytesMax }

// Await postpones the next token of Ready until that many bytes are waiting, or until the next Take. It reports
// whether they already are.
func (in *Intake) Await(bytes int) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.Bytes() >= bytes {
		return true
	}
	in.called, in.callAt = false, bytes
	return false
}

// Take appends every waiting batch to dst, oldest first. The caller must answer each of them.
func (in *Intake) Take(dst []*Batch) []*Batch {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.take(dst)
}

// TakeSome is [Intake.Take] for the oldest batches that together count for at most so many bytes, and at least for one. It
// reports whether others are left. These bring no token of Ready, so the caller must come back.
func (in *Intake) TakeSome(dst []*Batch, bytesMax int) (taken []*Batch, left bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	closed := in.filling.closed
	if in.Bytes()-in.copying <= bytesMax || len(closed) == 0 {
		return in.take(dst), false
	}
	n, bytes := 1, closed[0].counted()
	for n < len(closed) && bytes+closed[n].counted() <= bytesMax {
		bytes += closed[n].counted()
		n++
	}
	dst = append(dst, closed[:n]...)
	in.filling.closed = slices.Delete(closed, 0, n)
	in.count(-bytes)
	in.noteSpace()
	return dst, true
}

func (in *Intake) take(dst []*Batch) []*Batch {
	in.called, in.callAt = false, 0
	f := &in.filling
	dst = append(dst, f.closed...)
	clear(f.closed)
	f.closed = f.closed[:0]
	if f.open != nil {
		dst = append(dst, f.open)
		// Batches are usually about as large as the recent ones. Starting with that capacity avoids growing and
		// copying the buffer.
		size := len(f.open.buf)
		f.hint = min(max(size+size/8, f.hint-f.hint/16), in.cfg.FrameBytesMax+codec.FrameHeaderSize)
		f.open = nil
	}
	in.count(in.copying - in.Bytes())
	in.noteSpace()
	return dst
}

// noteSpace wakes the callers that wait for room. The lock is held.
func (in *Intake) noteSpace() {
	if in.space != nil {
		close(in.space)
		in.space = nil
	}
}

// Err returns the error that the intake was closed with, nil while it is open.
func (in *Intake) Err() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.err
}

// Close ends the intake: every later call, and every call that waits for room, returns err. Waiting batches can still
// be taken. Only the first call has an effect.
func (in *Intake) Close(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err != nil {
		return
	}
	in.err = err
	in.noteSpace()
}
