package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/trust"
)

// pipes is a network without sockets or IP addresses, as a program with a transport of its own has.
type pipes struct {
	mu        sync.Mutex
	listeners map[string]*pipeListener
}

type pipeListener struct {
	arrived chan net.Conn
	closed  chan struct{}
	close   func()
	ends    []net.Conn // of all its connections; guarded by the lock of the network
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arrived:
		return c, nil
	case <-l.closed:
		return nil, errors.New("closed")
	}
}

func (l *pipeListener) Close() error { l.close(); return nil }

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: "pipe"} }

// plug gives a node a listener at the address in Listen, and a way to dial.
func (p *pipes) plug(cfg *engine.Config) {
	own := &pipeListener{arrived: make(chan net.Conn), closed: make(chan struct{})}
	own.close = sync.OnceFunc(func() { close(own.closed) })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners[cfg.Listen] = own
	cfg.Listener, cfg.Advertise, cfg.Listen = own, cfg.Listen, ""
	cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		here, there := net.Pipe()
		p.mu.Lock()
		to := p.listeners[address]
		if to != nil {
			own.ends, to.ends = append(own.ends, here), append(to.ends, there)
		}
		p.mu.Unlock()
		if to == nil || isClosed(own.closed) {
			return nil, syscall.ECONNREFUSED
		}
		select {
		case to.arrived <- there:
			return here, nil
		case <-to.closed:
			return nil, syscall.ECONNREFUSED
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// kill ends all connections of a node, as the end of its process would.
func (p *pipes) kill(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners[address].close()
	for _, c := range p.listeners[address].ends {
		_ = c.Close() // it may be closed already
	}
}

func onPipes(t *testing.T, adjust func(*engine.Config)) (*joining, *pipes) {
	network := &pipes{listeners: map[string]*pipeListener{}}
	j := newJoining(t, 3, 3)
	for i := range j.listen {
		j.listen[i] = fmt.Sprintf("node-%d.invalid:1", i)
	}
	j.adjust = func(_ int, cfg *engine.Config) {
		network.plug(cfg)
		adjust(cfg)
	}
	for i := range 3 {
		j.start(i)
	}
	j.await()
	return j, network
}

func submit(t *testing.T, r *engine.Raft, data string) {
	t.Helper()
	testbed.Until(t, "a write", func() bool {
		_, err := r.Submit(t.Context(), engine.Proposal{Data: []byte(data), Forward: true})
		return err == nil
	})
}

func TestJoinAndTLSOverConnectionsOfTheProgram(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		ours := authority(t, "ours")
		issued, err := ours.Issue("test", 1, func(c *x509.Certificate) { c.URIs = []*url.URL{trust.AnyName("x", "test")} })
		if err != nil {
			t.Fatal(err)
		}
		files, err := issued.Write(t.TempDir(), "node", ours)
		if err != nil {
			t.Fatal(err)
		}
		j, _ := onPipes(t, func(cfg *engine.Config) {
			cfg.TLS = &engine.TLS{Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities}
			cfg.MemberData = "clients of " + cfg.Advertise
		})
		submit(t, j.nodes[0], strings.Repeat("x", 1<<20))
		j.lose(1)
		j.start(1)
		j.await()
		submit(t, j.nodes[1], "after the replacement")
		testbed.Until(t, "the data of the new node", func() bool {
			return memberOf(j.nodes[0], j.nodes[1].NodeID()).Data == "clients of node-1.invalid:1"
		})
	})
}

// TestFastFailoverOverConnectionsOfTheProgram: a refused connection shows that the leader has
// ended.
func TestFastFailoverOverConnectionsOfTheProgram(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		j, network := onPipes(t, func(cfg *engine.Config) {
			cfg.Insecure, cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = true, 10*time.Second, 11*time.Second
		})
		submit(t, j.nodes[0], "before")
		time.Sleep(time.Second)
		leader, _ := j.nodes[0].Leader()
		network.kill(leader.Address)
		began := time.Now()
		for _, r := range j.nodes {
			if r.NodeID() != leader.ID {
				testbed.Until(t, "another leader", func() bool { next, known := r.Leader(); return known && next.ID != leader.ID })
			}
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the failover took %v of virtual time, want far less than the election timeout", took)
		}
	})
}

// TestRepairKeepsTheListener: a node asks the others before it repairs itself, on a transport that
// it then closes.
func TestRepairKeepsTheListener(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		j, _ := onPipes(t, func(cfg *engine.Config) { cfg.Insecure = true })
		submit(t, j.nodes[0], "x")
		before := j.nodes[2].NodeID()
		j.stop(2)
		j.flip(2)
		if j.start(2).NodeID() == before {
			t.Fatal("the node was not repaired")
		}
		j.await()
	})
}

func TestListenerIsChecked(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*engine.Config){
		"Advertise":  func(c *engine.Config) { c.Advertise = "" },
		"port above": func(c *engine.Config) { c.Advertise = "node:0" },
		"Listen ":    func(c *engine.Config) { c.Listen = "127.0.0.1:0" },
		"EventLoops": func(c *engine.Config) { c.EventLoops = 1 },
		"Insecure":   func(c *engine.Config) { c.Insecure = false },
	} {
		cfg := engine.Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "node:1", Insecure: true}
		(&pipes{listeners: map[string]*pipeListener{}}).plug(&cfg)
		change(&cfg)
		if _, err := engine.Open(cfg, testbed.NewRegister()); engine.ClassOf(err) != engine.ClassRefused || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}
}

func TestClosedListenerIsNotAlive(t *testing.T) {
	t.Parallel()
	type node interface {
		Alive(context.Context) error
		Close() error
	}
	for name, open := range map[string]func(engine.Config) (node, error){
		"node": func(c engine.Config) (node, error) { return engine.Open(c, testbed.NewRegister()) },
		"host": func(c engine.Config) (node, error) { return engine.OpenHost(engine.HostConfig{Config: c}) },
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			n, err := open(engine.Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listener: listener})
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			if err := errors.Join(n.Alive(t.Context()), listener.Close()); err != nil {
				t.Fatal(err)
			}
			testbed.Until(t, "Alive to fail", func() bool { return errors.Is(n.Alive(t.Context()), net.ErrClosed) })
		})
	}
}
