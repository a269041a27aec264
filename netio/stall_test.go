package netio

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// dialPipe connects to l, unless blocked is set.
func dialPipe(l *pipeListener, blocked *atomic.Bool) DialFunc {
	return func(ctx context.Context, _ string) (net.Conn, error) {
		if blocked.Load() {
			return nil, errors.New("blocked")
		}
		near, far := net.Pipe()
		select {
		case l.conns <- far:
			return &proxied{Conn: near}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestStalledGroupIsWithheld(t *testing.T) {
	parallelOnPipes(t)
	const stalled, committing, idle, pausing = 1, 2, 3, 4
	for _, missing := range []string{"outgoing", "incoming"} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(testsBegan))
			var blocked, deposed atomic.Bool
			here, there, got := newPipeListener(), newPipeListener(), newSink()
			a := must[*TCP](t)(NewTCP(pipeConfig(1, here, dialPipe(there, &blocked))))
			defer a.Close()
			link, commit := newSink().link(), codec.Index(0)
			link.Uncommitted = func(context.Context, codec.NodeID) map[codec.GroupID]codec.Index {
				if commit++; deposed.Load() {
					return nil
				}
				return map[codec.GroupID]codec.Index{stalled: 7, committing: commit, pausing: commit / 5}
			}
			if err := a.Start(link); err != nil {
				t.Fatal(err)
			}
			b := start(t, pipeConfig(2, there, dialPipe(here, &blocked)), got)
			connect(t, a, 2, b.Addr())
			connect(t, b, 1, a.Addr())
			want := func(when string, delivered int, m codec.Message) {
				t.Helper()
				before := len(got.received())
				a.Send(codec.LaneControl, []codec.Packet{{Node: 2, Message: m}})
				synctest.Wait()
				if n := len(got.received()) - before; n != delivered {
					t.Errorf("%s, %s: %v of group %d arrived %d times", missing, when, m.Kind, m.Group, n)
				}
			}
			beat := codec.Message{Kind: codec.MessageHeartbeat, Group: stalled}
			vote := codec.Message{Kind: codec.MessageVote, Group: stalled}
			time.Sleep(10 * time.Second)
			want("connected", 1, beat)

			blocked.Store(true)
			s := a.peer(2).streams[codec.LaneAppend]
			if missing == "incoming" {
				s = b.peer(1).streams[codec.LaneAppend]
			}
			s.mu.Lock()
			_ = s.conn.to.raw.Close()
			s.mu.Unlock()
			time.Sleep(4500 * time.Millisecond)
			want("before the timeout", 1, beat)
			time.Sleep(3 * time.Second)
			want("stalled", 0, beat)
			want("stalled", 1, codec.Message{Kind: codec.MessageHeartbeat, Group: committing})
			want("stalled", 1, codec.Message{Kind: codec.MessageHeartbeat, Group: idle})
			want("stalled", 1, codec.Message{Kind: codec.MessageHeartbeat, Group: pausing})
			want("stalled", 1, codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusOK, Group: stalled})

			deposed.Store(true)
			time.Sleep(10 * time.Second)
			want("during the election", 0, vote)
			time.Sleep(10 * time.Second)
			want("long after it", 1, vote)

			deposed.Store(false)
			time.Sleep(7 * time.Second)
			want("elected again", 0, beat)
			blocked.Store(false)
			time.Sleep(100 * time.Millisecond)
			want("connected again", 1, beat)
		})
	}
}
