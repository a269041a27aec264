package upgrade

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testenv"
)

const clients = 8

// hasSession reports whether a client writes in a session, which repeats a command until it is
// answered. The others never repeat one.
func hasSession(client uint32) bool { return client%2 == 0 }

// answerMax bounds the wait for an answer.
const answerMax = time.Second

// load is a set of clients, each with one append at a time, through each node in turn.
type load struct {
	nodes   []*node
	history *safety.History
	stop    chan struct{}
	once    sync.Once
	all     sync.WaitGroup

	mu      sync.Mutex // guards the fields below, which all clients write
	done    [clients]int
	last    time.Time
	silence time.Duration // longest time without an answer to a write, since the last call of quiet
}

func newLoad(t *testing.T, nodes []*node) *load {
	l := &load{nodes: nodes, history: new(safety.History), stop: make(chan struct{}), last: time.Now()}
	for id := range uint32(clients) {
		var session *member.Session
		if hasSession(id) {
			session = ask(t, nodes[0], (*member.Client).OpenSession)
		}
		recorder := l.history.Recorder()
		l.all.Go(func() { l.client(id, session, recorder) })
	}
	t.Cleanup(l.end) // of a failed test
	return l
}

func (l *load) client(id uint32, session *member.Session, recorder *safety.Recorder) {
	pause := time.NewTicker(testenv.Pick(10*time.Millisecond, 5*time.Millisecond))
	defer pause.Stop()
	asked, a := false, safety.Append{}
	value := recorder.Next()
	for tries := int(id); ; tries++ {
		select {
		case <-l.stop:
			recorder.Append(safety.Append{}) // an unknown outcome
			return
		default:
		}
		through := l.nodes[tries%len(l.nodes)].client.Load()
		if through == nil {
			<-pause.C
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), answerMax)
		var err error
		switch {
		case session == nil:
			a.Place, err = through.Append(ctx, member.WriteForwarded, value)
		case asked:
			a.Place, err = session.Retry(ctx, through)
		default:
			a.Place, err = session.Append(ctx, through, value)
		}
		cancel()
		asked = true
		fate := engine.FateOf(err)
		if fate == engine.FateDone {
			l.note(id)
			if !testenv.Long() {
				<-pause.C // or the clients would use all processors while the steps wait
			}
		} else if <-pause.C; session != nil {
			continue
		}
		a.Fate = fate
		recorder.Append(a)
		asked, a, value = false, safety.Append{}, recorder.Next()
	}
}

// note counts an answer.
func (l *load) note(client uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done[client]++
	now := time.Now()
	l.silence, l.last = max(l.silence, now.Sub(l.last)), now
}

// acknowledged returns the number of writes so far.
func (l *load) acknowledged() (all int) {
	for _, n := range l.answers() {
		all += n
	}
	return all
}

// answers returns the number of writes so far, for each client.
func (l *load) answers() [clients]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.done
}

// awaitSessions waits until each of the load's sessions has been used again.
func (l *load) awaitSessions(t *testing.T) {
	t.Helper()
	before := l.answers()
	await(t, "write in each session of the load", func() bool {
		for client, n := range l.answers() {
			// The first answer may be to a write that was applied before this call.
			if hasSession(uint32(client)) && n < before[client]+2 {
				return false
			}
		}
		return true
	})
}

// quiet returns the longest time without an answer since the last call.
func (l *load) quiet() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := max(l.silence, time.Since(l.last))
	l.silence = 0
	return longest
}

// end stops the clients. It may be called again.
func (l *load) end() {
	l.once.Do(func() { close(l.stop) })
	l.all.Wait()
}

// check compares the states of all nodes with the outcomes.
func (l *load) check(t *testing.T, states []safety.State) {
	t.Helper()
	for client, n := range l.done {
		if n == 0 {
			t.Errorf("client %d: no write was acknowledged", client)
		}
	}
	v := l.history.Check(states)
	for _, f := range v.Faults {
		t.Errorf("%s, %d times: %s", f.What, f.Times, strings.Join(f.Examples, "; "))
	}
	for _, why := range v.Unproven {
		t.Error(why)
	}
}
