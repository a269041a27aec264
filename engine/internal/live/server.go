package live

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/join/search"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/calls"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/internal/fate"
	"github.com/millrace/millrace/pipeline"
)

// Server is a member of a group that runs in real time, as Raft's thesis calls it. Its methods may
// be called from any goroutine.
type Server struct {
	Seat
	Config Config
	Handle Handle
	// joiner is nil without Config.Join, and for a node that belonged to a cluster when it was
	// opened.
	joiner *search.Joiner
	Intake *pipeline.Intake
	Box    *node.Mailbox
	loop   *loop

	// WasRemoved is set if the group was removed from this host at some time.
	WasRemoved bool
	checker    contract.ProposalChecker // the state machine, if it is one

	status    atomic.Pointer[Status] // never nil once the node is open
	Events    Events
	callbacks sync.WaitGroup // see [Server.CallBack]
	// registering is held while a callback is added and while Stopped is closed, so that none is
	// added once the node waits for their end.
	registering  sync.Mutex
	Refused      Refused
	forwardCalls sync.Pool // of idle *forwardCall
	// listensSince is when this member was connected to the transport. It is set before Start
	// returns.
	listensSince consensus.Instant
	// LateAfter is [replica.Replica.WritesLateAfter] in nanoseconds. The loop updates it if HasPool
	// is set.
	LateAfter atomic.Int64
	HasPool   atomic.Bool
	reads     readGate
	lease     leaseView
	contact   leaderContact
	fresh     atomic.Pointer[freshness] // of the newest confirmed read; nil for none

	// Calls enforces Config.CallsMax. Its error is made in advance, so that a refusal costs
	// nothing.
	Calls       calls.Limit
	ErrCallsMax error

	// roundsEnded is closed when the member has answered each request that it began, or has left
	// the answer to the applier.
	roundsEnded chan struct{}
	// Stopped is closed when the node has left the protocol, so that waiting calls return. Done is
	// closed when all of its goroutines have ended, including callbacks, which may be among those
	// calls.
	Stopped, Done chan struct{}
	// failure says why the node stops by itself. It is set before any caller gets an error because
	// of it.
	failure atomic.Pointer[error]
	// logErr is the error from closing the log. It is set before Stopped is closed.
	logErr error
	// rejoined is the event that a repaired node emits once it is a member again, otherwise nil.
	rejoined  atomic.Pointer[contract.Rejoined]
	closing   atomic.Bool
	closeWait atomic.Pointer[closeWait] // what Close waits for; nil until it begins
}

// Handle is the program's side of a [Server]. The loop calls it.
type Handle interface {
	// EndRound is called after each round.
	EndRound()
	// KeepMetrics is called before the loop stops taking input, and again after its last step.
	KeepMetrics()
}

// Status returns what the member has published last.
func (srv *Server) Status() *Status { return srv.status.Load() }

// Err returns why the member has stopped itself, or nil.
func (srv *Server) Err() error {
	if err := srv.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// StoppedErr returns the error for calls on a node that has stopped.
func (srv *Server) StoppedErr() error {
	if err := srv.Err(); err != nil {
		return cause.Errorf("%s %w: %w", srv.Name(), contract.ErrStopped, err)
	}
	return fmt.Errorf("%s %w", srv.Name(), contract.ErrStopped)
}

// GroupInErrors returns the group that errors name: 0 unless this is a member on a [Host].
func (srv *Server) GroupInErrors() codec.GroupID {
	if srv.Hosted == nil {
		return 0
	}
	return srv.Group
}

// Name returns the name of this member for errors.
func (srv *Server) Name() string { return brief.Member(srv.Config.Node, srv.GroupInErrors()) }

// NotLeader returns the error for a proposal on a node that doesn't lead.
func (srv *Server) NotLeader() error {
	if err := srv.Intake.Err(); err != nil { // the node is closing, or has ended
		return err
	}
	return srv.Status().NotLeading()
}

// Refused counts proposals that are rejected before they reach the Intake or the member.
type Refused struct{ NotLeader, TooLarge atomic.Uint64 }

// Refuse counts rejected proposals, and returns the error for them.
func (srv *Server) Refuse(proposals int) error {
	err := srv.NotLeader()
	if _, counts := err.(*contract.NotLeaderError); counts {
		srv.Refused.NotLeader.Add(uint64(proposals))
	}
	return err
}

// CallBack runs a registration on its own goroutine, until the node ends or end is called. end
// cancels quit, and waits for run to return.
func (srv *Server) CallBack(run func(quit context.Context)) (end func(), err error) {
	// The node closes stopped under this lock, so no callback is added once it waits for them.
	srv.registering.Lock()
	defer srv.registering.Unlock()
	select {
	case <-srv.Stopped:
		return nil, srv.StoppedErr()
	default:
	}
	quit, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	// Goroutine: runs one registered callback; ends with the registration, and is awaited by Close.
	srv.callbacks.Go(func() {
		defer close(done)
		defer cancel()
		run(quit)
	})
	return func() {
		cancel()
		<-done
	}, nil
}

// AwaitNewer waits for a newer status. It returns false if there will be none, or quit has ended.
func (srv *Server) AwaitNewer(quit context.Context, now *Status) bool {
	select {
	case <-now.Changed:
	case <-quit.Done():
	case <-srv.Stopped:
	}
	return quit.Err() == nil && srv.Status() != now
}

// CallsMaxError is the [contract.ErrBusy] of a call beyond Config.CallsMax.
type CallsMaxError struct{ text string }

func (e *CallsMaxError) Error() string { return e.text }

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*CallsMaxError) Outcome() fate.NotDone { return fate.Retry }

func (e *CallsMaxError) Unwrap() error { return contract.ErrBusy }

func newCallsMaxError(limit int) error {
	return &CallsMaxError{fmt.Sprintf("too many calls are in progress (CallsMax is %d): %v", limit, contract.ErrBusy)}
}
