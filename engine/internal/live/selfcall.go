package live

import (
	"fmt"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// A state machine that calls its own node waits for itself. Only its stack tells that from a slow
// one, and a check in each call would cost every write. So the loop has the stacks searched when the
// applier stands still, at growing intervals.
const (
	selfCallLookMin = time.Second
	selfCallLookMax = time.Minute
)

// selfCalls watches for that.
//
// Owner: the loop, except for found.
type selfCalls struct {
	lookAt consensus.Instant
	// stoodAt is the applier's position at the last look, and stood is for how long it has been there
	// with work to do.
	stoodAt position
	stood   time.Duration
	found   atomic.Pointer[selfCall]
}

// position changes whenever the applier gets on.
type position struct {
	applied codec.Index
	spent   time.Duration
}

type selfCall struct {
	at  position
	err error
}

func (l *loop) position() position { return position{l.Applier.Applied(), l.Applier.ApplyTime()} }

// watchSelfCalls is called in a round once lookAt has come. A member whose state machine is behind
// has rounds at short intervals.
func (l *loop) watchSelfCalls() {
	w, at := &l.selfCalls, l.position()
	if at != w.stoodAt || l.Applier.QueuedBytes() == 0 || l.cfg.Idle {
		w.stoodAt, w.stood = at, 0
	} else if l.srv.SelfCall() == nil {
		w.stood += selfCallLookMin
		// Goroutine: searches the stacks once; awaited by Close.
		l.jobs.Go(func() { l.findSelfCall(at) })
	}
	w.lookAt = l.now.Add(min(max(w.stood, selfCallLookMin), selfCallLookMax))
	w.stood = min(2*w.stood, selfCallLookMax)
}

func (l *loop) findSelfCall(at position) {
	for _, stack := range callingAppliers() {
		if !hasFrame(stack, applierFrames, l.Applier) || !hasFrame(stack, engineFrames, l.srv) {
			continue
		}
		err := fmt.Errorf("%s hangs: its state machine or a SubmitAsync callback calls the node, which waits for them to return; "+
			"hand that call to another goroutine", l.srv.Name())
		l.selfCalls.found.Store(&selfCall{at, err})
		l.Logs.StateMachine.Error("the state machine or a callback calls its own node, and waits for itself: "+
			"move the call in the stack to another goroutine, since a restart would replay the entry",
			"error", err, "stack", stack)
	}
}

// SelfCall returns an error while the applier's goroutine is known to wait in a call of this node.
func (srv *Server) SelfCall() error {
	l := srv.loop
	if found := l.selfCalls.found.Load(); found != nil && found.at == l.position() {
		return found.err
	}
	return nil
}

// InCall runs a call that waits outside of this package, so that its stack shows the node.
//
//go:noinline
func (srv *Server) InCall(call func()) {
	call()
	runtime.KeepAlive(srv) // a stack shows only live arguments reliably
}

// These begin the names of functions in a stack.
const (
	applierFrames = "github.com/millrace/millrace/pipeline.(*Applier)."
	engineFrames  = "github.com/millrace/millrace/engine/internal/live.(*Server)."
)

// hasFrame reports whether a stack has one of those methods with the given receiver.
func hasFrame(stack, methods string, receiver any) bool {
	for line := range strings.Lines(stack) {
		if strings.HasPrefix(line, methods) && strings.Contains(line, fmt.Sprintf("(%p", receiver)) {
			return true
		}
	}
	return false
}

// recentStacks is global because goroutines are: a thousand groups that stand still share one search.
var recentStacks struct {
	sync.Mutex
	at      time.Time
	calling []string
}

// callingAppliers returns the stacks of the appliers that are in a call of any node.
func callingAppliers() []string {
	r := &recentStacks
	r.Lock()
	defer r.Unlock()
	if time.Since(r.at).Abs() >= selfCallLookMin {
		// Only the second format has arguments, but it stops the world.
		const grouped, withArguments = 1, 2
		if r.calling = stacksOfCalls(grouped); len(r.calling) > 0 {
			r.calling = stacksOfCalls(withArguments)
		}
		r.at = time.Now()
	}
	return r.calling
}

func stacksOfCalls(format int) (stacks []string) {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, format) // a builder accepts everything
	for stack := range strings.SplitSeq(profile.String(), "\n\n") {
		if strings.Contains(stack, applierFrames) && strings.Contains(stack, engineFrames) {
			stacks = append(stacks, strings.Clone(stack))
		}
	}
	return stacks
}
