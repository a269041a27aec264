package engine_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// "Repeat it under its serial" in docs/writes.md tells users to copy storeAndSend and resumeStored.

// command is what a caller stores to survive its own crash.
type command struct {
	State  engine.SessionState
	Serial uint64
	Data   []byte
}

func storeAndSend(ctx context.Context, s *engine.Session, data []byte, store func(command) error) (engine.Result, error) {
	serial, err := s.Reserve()
	if err != nil {
		return engine.Result{}, err
	}
	if err := store(command{State: s.State(), Serial: serial, Data: data}); err != nil {
		// If it was stored all the same, a restart sends it. So it stays open: store it again.
		return engine.Result{}, &engine.OpenCommandError{Session: s.ID(), Serial: serial, Cause: err}
	}
	return repeat(ctx, s, serial, data)
}

func resumeStored(ctx context.Context, node *engine.Raft, stored command) (engine.Result, error) {
	s, err := engine.ResumeSession(node, stored.State, engine.Forwarding())
	if err != nil {
		return engine.Result{}, err
	}
	return repeat(ctx, s, stored.Serial, stored.Data)
}

func TestGuideResumesAtAFollower(t *testing.T) {
	for name, paid := range map[string]bool{"the attempt arrives": true, "the attempt is lost": false} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			b := openBank(t)
			other := b.Nodes[b.Others(b.leader.NodeID(), b.node.NodeID())[0]]
			s, err := b.node.OpenSession(t.Context(), engine.Forwarding())
			if err != nil {
				t.Fatal(err)
			}
			// A store that timed out may have the command, and a command that is too large must not
			// loop.
			for cause, data := range map[error][]byte{context.DeadlineExceeded: order("unstored", 1), engine.ErrTooLarge: make([]byte, 17<<20)} {
				_, err = storeAndSend(t.Context(), s, data, func(command) error {
					if cause == engine.ErrTooLarge {
						return nil
					}
					return cause
				})
				if !errors.Is(err, cause) || engine.FateOf(err) != engine.FateUnknown || s.GiveUp(openSerial(err)) != nil {
					t.Errorf("got %v, want an open command because of %v", err, cause)
				}
			}

			totalBefore := 0
			if paid {
				b.delayWrites()
				totalBefore = 10
			} else {
				b.Cables.CutOneWay(b.node.NodeID(), b.leader.NodeID())
			}
			var stored command
			_, err = storeAndSend(b.hurried(), s, order("first", 10), func(c command) error {
				stored = c
				return nil
			})
			if engine.FateOf(err) != engine.FateUnknown {
				t.Fatalf("the payment ended with %v, want an unknown outcome", err)
			}
			b.wantInTheEnd(totalBefore)
			b.Close(b.node.NodeID())

			if testbed.Leads(other) {
				t.Fatal("the other follower has become the leader")
			}
			// A real retry has the same data. Another ID shows that the session pays only once.
			stored.Data = order("retry", 10)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			result, err := resumeStored(ctx, other, stored)
			if reused, is := err.(*engine.SerialReusedError); is && paid {
				result.Data, err = reused.Result, nil
			}
			if err != nil || string(result.Data) != "total 10" {
				t.Errorf("the retry ended with %q, %v, want the total 10", result.Data, err)
			}
			b.wantInTheEnd(10)
		})
	}
}
