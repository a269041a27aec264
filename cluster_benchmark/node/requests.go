package node

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/profile"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
)

// take handles a client's request. An error means that the client violated the protocol, and closes
// the connection.
func (n *Node) take(g *member.Guest, m member.Message) error {
	asked, err := n.group(m.TakeGroup())
	if err != nil {
		return err
	}
	switch m.Kind {
	case kindPut:
		return n.put(g, m)
	case member.KindStatus:
		answerLater(g, m.Number, func(ctx context.Context) ([]byte, error) { return asked.Status(ctx).Bytes() })
		return nil
	case kindAsk:
		var q question
		if err := json.Unmarshal(m.Body, &q); err != nil {
			return fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
		}
		answerLater(g, m.Number, func(ctx context.Context) ([]byte, error) { return n.reply(ctx, g, &q) })
		return nil
	}
	return fmt.Errorf("message of kind %d from a client: %w", m.Kind, codec.ErrCorrupt)
}

// answerLater answers a request without holding up the client's next ones.
func answerLater(g *member.Guest, number uint64, reply func(context.Context) ([]byte, error)) {
	// Goroutine: answers one request; awaited by Close.
	g.Go(func(ctx context.Context) {
		given, err := reply(ctx)
		g.Answer(number, given, err, 0)
	})
}

// reply answers a question.
func (n *Node) reply(ctx context.Context, g *member.Guest, q *question) ([]byte, error) {
	asked, err := n.group(max(1, q.Group))
	if err != nil {
		return nil, err
	}
	var value any
	switch run, claimed := n.runOf(g); {
	case q.Ask == askAbout:
		value = n.About()
	case q.Ask == askClaim:
		err = n.claim(ctx, g, q.Run)
	case !claimed:
		err = fmt.Errorf("%s of a run that has not claimed node %d", brief.Quote(q.Ask), n.cfg.Node)
	case q.Ask == askBegin:
		err = asked.begin(ctx, q)
	case q.Ask == askTransfer:
		err = asked.Transfer(ctx, q.To)
	case q.Ask == askCounters:
		value, err = n.counted(q.ResetStages)
	case q.Ask == askAct && n.cfg.Event != "" && q.Act != nil:
		value, err = n.actor.Act(ctx, *q.Act)
	case q.Ask == askProfile && n.cfg.Profiles != (profile.Files{}):
		// The file names come from the node's configuration, so a client can't choose them.
		err = n.profile(q.Stop)
	case q.Ask == askLoad && n.cfg.WriteAt == setting.WriteAtAny && q.Load != nil:
		err = n.startClients(*q.Load)
	case q.Ask == askShare:
		value, err = n.share(ctx)
	case q.Ask == askState:
		of, state := asked.machine.Encode()
		if of != run {
			return nil, fmt.Errorf("node %d has not applied the begin of the run", n.cfg.Node)
		}
		return state, nil
	default:
		err = fmt.Errorf("question %s to node %d, which does not know it or was not started for it", brief.Quote(q.Ask), n.cfg.Node)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(value)
}

// claimWait is the time that a run waits for the previous one, whose closed connections the node
// may not have noticed yet.
const claimWait = 5 * time.Second

// claim assigns the node to a run, unless another run still has a connection. The writes of the
// previous run have been answered by then.
func (n *Node) claim(ctx context.Context, g *member.Guest, run safety.Run) error {
	ctx, cancel := context.WithTimeout(ctx, claimWait)
	defer cancel()
	first := false
	err := target.Await(ctx, func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		for other, held := range n.claims {
			if held != run {
				return fmt.Errorf("node %d is in use by another run, from %v: wait for its end", n.cfg.Node, other.Remote())
			}
			break // all claims belong to one run, so checking one is enough
		}
		first = len(n.claims) == 0
		n.claims[g] = run
		return nil
	})
	if first {
		// Reset the memory statistics only for a run's first connection. Later ones may arrive
		// while writes are being measured.
		runtime.GC()
		debug.FreeOSMemory()
		result.ResetPeak()
	}
	return err
}

// leave ends the claim of a connection.
func (n *Node) leave(g *member.Guest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.claims, g)
}

// runOf returns the run for which a connection has claimed the node.
func (n *Node) runOf(g *member.Guest) (run safety.Run, claimed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	run, claimed = n.claims[g]
	return run, claimed
}

// begin starts a run at this position of the log, on all replicas.
func (g *group) begin(ctx context.Context, q *question) error {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	_, err := g.Propose(ctx, safety.Begin(q.Run, q.Clients, q.Payload))
	return err
}

// counted returns the node's counters.
func (n *Node) counted(resetStages bool) (counted, error) {
	usage, err := result.ReadUsage()
	if err != nil {
		return counted{}, err
	}
	c := counted{Process: os.Getpid(), Leads: n.groups[0].Leads(), Counters: n.groups[0].Counters(), Stages: map[string]string{}}
	for _, g := range n.groups[1:] {
		c.Add(g.Counters().WithLogOf(target.Counters{})) // the groups share the log
	}
	c.Busy = n.busy.Read(c.Counters, func(group int) bool { return n.groups[group].Leads() })
	c.Answers = n.states.Answers.Take()
	c.CPU, c.Alloc = usage.CPU, usage.Alloc
	c.Waits = usage.Waits
	if c.PeakRSS, err = result.Peak(); err != nil {
		return c, err
	}
	if resetStages {
		n.stages.Reset()
		return c, nil
	}
	for name, h := range n.stages.Take() {
		text, err := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
		if err != nil {
			return c, err
		}
		c.Stages[name] = string(text)
	}
	return c, nil
}

// profile starts or completes the node's profiles.
func (n *Node) profile(stop bool) error {
	if stop {
		if complete := n.profiling.Swap(nil); complete != nil {
			return (*complete)()
		}
		return nil
	}
	complete, err := n.cfg.Profiles.Start()
	if err == nil {
		n.profiling.Store(&complete)
	}
	return err
}
