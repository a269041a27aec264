package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xtaci/smux"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// host is a machine with an agent.
type host struct {
	setting.Host
	platform string // GOOS/GOARCH
	login    login
	shell    *shell
	session  *smux.Session // nil until the agent runs

	// These are set by [Cluster.Survey], and the times again in each round.
	machine   result.Machine
	coresID   string
	ports     int           // in use, from Port on
	roundTrip time.Duration // from the first host
	sync      time.Duration
}

// address returns the host's address with the port at an offset from its first.
func (h *host) address(offset int) string {
	return net.JoinHostPort(h.Address, strconv.Itoa(h.Port+offset))
}

// Config says how a [Cluster] works and talks to the user. Several goroutines may call its
// functions at once.
type Config struct {
	// Dir is the directory for data on each host.
	Dir string
	// KeepsDuration forbids lengthening the rounds that have too few writes for a p99.
	KeepsDuration bool
	// Show replaces the live line, which the user sees if Live is set. Tell prints a line that
	// stays.
	Show, Tell func(text string)
	Live       bool
}

// Cluster is the hosts of a run.
//
// Owner: the goroutine that measures.
type Cluster struct {
	Config
	hosts []*host
	// run ends when the user interrupts the run.
	run context.Context
	// alive ends with the [Error] of the first host that fails, or with Close.
	alive   context.Context
	fail    context.CancelCauseFunc
	serving sync.WaitGroup
	// silences grows while any host is silent.
	silences atomic.Int64
	// probed is the round for which the round trips and disks were last measured.
	probed round
	// lengths has the duration that each measured scenario and target needs for a p99.
	lengths map[setting.Scenario]time.Duration
}

// Program has the files of one program by their platforms, such as linux/arm64.
type Program map[string]string

// Inquire logs in to each host, and checks that it has room for data. It changes nothing there.
// ctx is that of the whole run.
func Inquire(ctx context.Context, all []setting.Host, config Config) (*Cluster, error) {
	c := &Cluster{Config: config, run: ctx, lengths: map[setting.Scenario]time.Duration{}}
	c.alive, c.fail = context.WithCancelCause(context.Background())
	for _, h := range all {
		c.hosts = append(c.hosts, &host{Host: h})
	}
	if err := c.each(ctx, c.inquire); err != nil {
		return nil, err
	}
	for i, h := range c.hosts {
		for _, other := range c.hosts[:i] {
			if h.address(0) == other.address(0) {
				return nil, &Error{h.Name, fmt.Errorf("%s is also the address of %s, want one of its own, as in %s=10.0.0.2", h.address(0), other.Name, h.Name)}
			}
		}
	}
	return c, nil
}

// each calls a function for all hosts at once, and returns the first failure as an [Error].
func (c *Cluster) each(ctx context.Context, do func(context.Context, *host) error) error {
	all, ctx := errgroup.WithContext(ctx)
	for _, h := range c.hosts {
		// Goroutine: works on one host; awaited below.
		all.Go(func() error { return h.blame(do(ctx, h)) })
	}
	return all.Wait()
}

// blame returns an error with the host's name, unless it names a host already.
func (h *host) blame(err error) error {
	if err == nil || errors.As(err, new(*Error)) {
		return err
	}
	return &Error{h.Name, err}
}

// Hosts returns the hosts, each with its address.
func (c *Cluster) Hosts() (all []setting.Host) {
	for _, h := range c.hosts {
		all = append(all, h.Host)
	}
	return all
}

// Platforms returns the different platforms of the hosts.
func (c *Cluster) Platforms() (all []string) {
	for _, h := range c.hosts {
		if !slices.Contains(all, h.platform) {
			all = append(all, h.platform)
		}
	}
	return all
}

// Start copies the suite to each host and runs it as the agent. Call Close even after an error.
func (c *Cluster) Start(ctx context.Context, suite Program) error {
	err := c.copyToEach(ctx, "the suite", suite, func(ctx context.Context, h *host, program packed, u *upload) (err error) {
		if h.shell, err = c.startAgent(ctx, h, program, u); err == nil {
			h.session, err = smux.Client(pipes{h.shell.out, h.shell.in}, sessionConfig())
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, h := range c.hosts {
		// Goroutine: serves an agent until its connection ends; awaited by Close.
		c.serving.Go(func() { c.serve(h) })
	}
	return nil
}

// serve passes on the requests of a host's launchers, and fails the cluster when the connection
// ends.
func (c *Cluster) serve(h *host) {
	for {
		stream, err := h.session.AcceptStream()
		if err != nil {
			break
		}
		// Goroutine: lasts as long as a node; awaited by Close.
		c.serving.Go(func() { answer(c.alive, stream, c.launch) })
	}
	if c.alive.Err() == nil {
		c.fail(h.blame(cmp.Or(h.shell.close(reasonTimeout), errDisconnected)))
	}
}

// launch runs a node on another host than the measurement's.
func (c *Cluster) launch(t *task) (reply, error) {
	if t.Op != opNode || t.Host < 0 || t.Host >= len(c.hosts) {
		return reply{}, fmt.Errorf("operation %d on host %d, want a node on one of %d hosts", t.Op, t.Host, len(c.hosts))
	}
	h := c.hosts[t.Host]
	r, err := forward(t, h.session)
	return r, h.blame(err)
}

// call is [call] to a host's agent. If any host is lost meanwhile, it returns that [Error].
func (c *Cluster) call(t *task, h *host) (reply, error) {
	r, err := forward(t, h.session)
	if errors.Is(err, errDisconnected) {
		<-t.aborted.Done() // serve is finding the reason
		return r, context.Cause(t.aborted)
	}
	return r, err
}

// ask makes a call that has no notes, and that the end of ctx aborts.
func (c *Cluster) ask(ctx context.Context, h *host, q request) (reply, error) {
	ctx, cancel := c.WhileAlive(ctx)
	defer cancel()
	return c.call(&task{request: q, stopped: ctx, aborted: ctx}, h)
}

// WhileAlive returns a context that also ends when a host fails, with its [Error] as the cause.
func (c *Cluster) WhileAlive(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(c.alive)
	// Goroutine: passes the end of parent on; returns at once.
	unhook := context.AfterFunc(parent, cancel)
	return ctx, func() {
		unhook()
		cancel()
	}
}

// Install copies a program to each host, and returns its path there.
func (c *Cluster) Install(ctx context.Context, name string, program Program) (path string, err error) {
	path = "./" + name
	return path, c.copyToEach(ctx, name, program, func(ctx context.Context, h *host, program packed, u *upload) error {
		ctx, cancel := c.WhileAlive(ctx)
		defer cancel()
		q := request{Op: opPut, Files: map[string][]byte{path: program.compressed}}
		_, err := c.call(&task{request: q, stopped: ctx, aborted: ctx, sent: &u.sent}, h)
		return err
	})
}

// Close ends the agents, and waits until they have cleaned up. It does not repeat the failure of a
// host.
func (c *Cluster) Close() error {
	failed := c.alive.Err() != nil
	c.fail(nil)
	errs := member.AtOnce(c.hosts, func(_ int, h *host) error {
		if h.session == nil {
			return nil
		}
		defer h.session.Close()
		return h.blame(h.shell.close(silenceMax))
	})
	c.serving.Wait()
	if failed {
		return nil
	}
	return errors.Join(errs...)
}
