package moving

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// process is a node in a process of its own.
//
// Owner: the test's goroutine.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	stdin  *os.File
	answer *bufio.Reader
	stderr bytes.Buffer
	node   codec.Node
	end    func() // closes the node if it is still open
}

func start(t *testing.T, s setup) *process {
	t.Helper()
	arg, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{os.Args[0], childFlag, string(arg)}
	if s.ID == s.Learner && *niceFlag != 0 {
		args = append([]string{"nice", "-n", fmt.Sprint(*niceFlag)}, args...)
	}
	p := &process{t: t, cmd: exec.Command(args[0], args[1:]...)}
	in, stdin, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	out, stdout, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p.stdin, p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = stdin, in, stdout, &p.stderr
	p.answer = bufio.NewReader(out)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	stdout.Close()
	p.end = sync.OnceFunc(func() {
		stdin.Close()
		if err := p.cmd.Wait(); err != nil {
			t.Errorf("node %d: %v\n%s", s.ID, err, p.stderr.Bytes())
		}
		out.Close()
	})
	t.Cleanup(p.end)
	p.node = codec.Node{ID: s.ID}
	p.node.Address = p.do(command{Do: "address"}).Address
	return p
}

// do sends a command and returns the reply.
func (p *process) do(c command) reply {
	p.t.Helper()
	p.tell(c)
	return p.hear(c.Do)
}

// tell sends a command, and hear reads the reply.
func (p *process) tell(c command) {
	p.t.Helper()
	b, err := json.Marshal(c)
	if err == nil {
		_, err = p.stdin.Write(append(b, '\n'))
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *process) hear(what string) reply {
	p.t.Helper()
	line, err := p.answer.ReadBytes('\n')
	if err != nil {
		p.t.Fatalf("node %d answers %q with %v", p.node.ID, what, err)
	}
	var r reply
	if err := json.Unmarshal(line, &r); err != nil {
		p.t.Fatalf("node %d answers %q: %v", p.node.ID, line, err)
	}
	if r.Err != "" {
		p.t.Fatalf("node %d: %s: %s", p.node.ID, what, r.Err)
	}
	return r
}

// until waits for a state of the node's snapshots.
func (p *process) until(ok func(*engine.SnapshotMetrics) bool) {
	p.t.Helper()
	for {
		if m := p.do(command{Do: "look"}).Metrics; ok(&m) {
			return
		}
		pause(50 * time.Millisecond)
	}
}

// measured is the load during some time.
type measured struct {
	perSecond float64
	rss       int64
	taken     uint64 // snapshots that the leader finished meanwhile
}

// measure measures the load while fn runs.
func (p *process) measure(fn func()) measured {
	p.t.Helper()
	p.do(command{Do: "mark"})
	began, before := time.Now(), p.do(command{Do: "look"})
	fn()
	after := p.do(command{Do: "look"})
	return measured{float64(after.Puts-before.Puts) / time.Since(began).Seconds(), after.RSS, after.Metrics.Taken - before.Metrics.Taken}
}

// Limits for a large state.
const (
	secondsMax  = 180
	ratioMin    = 0.8
	residentMax = 256 << 20
)

// TestMoveToALearner moves a state to a new node while the leader is under load.
func TestMoveToALearner(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the resident set is read from /proc")
	}
	size, alone, dir := int64(*mibFlag)<<20, time.Duration(*secondsFlag)*time.Second, *directoryArg
	judged := size > 0
	if !judged {
		size, alone = 16<<20, 100*time.Millisecond
	}
	if dir == "" {
		dir = t.TempDir()
	}
	var nodes []*process
	var members []codec.Node
	for id := codec.NodeID(1); id <= 4; id++ {
		place := filepath.Join(dir, fmt.Sprint(id))
		if id == 4 && *learnerFlag != "" {
			place = filepath.Join(*learnerFlag, fmt.Sprint("moving-", os.Getpid()))
			t.Cleanup(func() { os.RemoveAll(place) })
		}
		p := start(t, setup{ID: id, Dir: place, Rate: *rateFlag, Restore: *restoreFlag, Learner: 4, Clients: *clientsFlag, Window: *inflightFlag, Files: *filesFlag})
		nodes = append(nodes, p)
		if id < 4 {
			members = append(members, p.node)
		}
	}
	leader, learner := nodes[0], nodes[3]
	leader.do(command{Do: "initialize", Members: members})
	// Take as many snapshots as a node keeps, so that each later one removes an old one.
	for range 2 {
		grow(t, nodes[:3], size)
	}
	loaded := func(when string) measured {
		leader.do(command{Do: "load"})
		pause(alone / 3)
		m := leader.measure(func() { profiled(nodes[:3], when, func() { pause(alone) }) })
		t.Logf("alone, %s: %.0f put/s, %d snapshots taken, resident set up to %d MiB", when, m.perSecond, m.taken, m.rss>>20)
		return m
	}
	before := loaded("before")
	began := time.Now()
	phase := func(name string, fn func()) {
		start, puts := time.Now(), leader.do(command{Do: "look"}).Puts
		profiled(nodes, name, fn)
		puts = leader.do(command{Do: "look"}).Puts - puts
		t.Logf("%s after %.1f s, at %.0f put/s", name, time.Since(began).Seconds(), float64(puts)/time.Since(start).Seconds())
	}
	during := leader.measure(func() {
		phase("received", func() {
			leader.do(command{Do: "add", Node: learner.node})
			learner.until(func(m *engine.SnapshotMetrics) bool { return m.Installed > 0 })
		})
		state := learner.do(command{Do: "look"}).Metrics.Receiving.Snapshot.Index
		t.Logf("%d entries lie behind the state", leader.do(command{Do: "look"}).Index-state)
		phase("restored", func() { learner.until(func(m *engine.SnapshotMetrics) bool { return !m.Installing }) })
		phase("caught-up", func() { leader.do(command{Do: "caught up"}) })
	})
	seconds := time.Since(began).Seconds()
	for target := leader.do(command{Do: "stop"}).Index; learner.do(command{Do: "look"}).Index < target; {
		pause(10 * time.Millisecond)
	}
	m := learner.do(command{Do: "look"}).Metrics
	if a, b := leader.do(command{Do: "digest"}).Digest, learner.do(command{Do: "digest"}).Digest; a != b || a.Bytes != size || a.Puts == 0 {
		t.Fatalf("the leader holds %+v, the learner %+v", a, b)
	}
	leader.do(command{Do: "remove", Node: learner.node})
	learner.end() // it may be taking a snapshot on the disk that the others use
	after := loaded("after")
	leader.do(command{Do: "stop"})

	ratio, grown := 2*during.perSecond/(before.perSecond+after.perSecond), during.rss-before.rss
	t.Logf("moving: %d MiB in %.1f s, %.0f put/s, %d snapshots taken, ratio %.2f, resident set up to %d MiB, %+d MiB; %d MiB came, %d MiB in the file",
		size>>20, seconds, during.perSecond, during.taken, ratio, during.rss>>20, grown>>20, m.Receiving.Moved>>20, m.Receiving.Bytes>>20)
	if grown > residentMax {
		t.Errorf("the leader's resident set grew by %d MiB, want at most %d", grown>>20, residentMax>>20)
	}
	if judged && (seconds > secondsMax || ratio < ratioMin) {
		t.Errorf("%.1f s at a ratio of %.2f, want at most %d s and at least %.2f", seconds, ratio, secondsMax, ratioMin)
	}
}

// grow gives the nodes, the first of which leads, a new state of the given size, and makes each
// take a snapshot.
func grow(t *testing.T, nodes []*process, size int64) {
	grown := nodes[0].do(command{Do: "grow", Bytes: size}).Index
	for _, p := range nodes {
		for p.do(command{Do: "look"}).Index < grown {
			pause(10 * time.Millisecond)
		}
	}
	took := time.Now()
	for _, p := range nodes {
		p.tell(command{Do: "snapshot"})
	}
	for _, p := range nodes {
		p.hear("snapshot")
	}
	t.Logf("%d snapshots of %d MiB taken together in %.1f s", len(nodes), size>>20, time.Since(took).Seconds())
}

// profiled makes each node write a CPU profile while fn runs, if -moving.profile is set.
func profiled(nodes []*process, phase string, fn func()) {
	if *profileFlag == "" {
		fn()
		return
	}
	for _, p := range nodes {
		p.do(command{Do: "profile", File: filepath.Join(*profileFlag, fmt.Sprintf("%s.%d.pprof", phase, p.node.ID))})
	}
	fn()
	for _, p := range nodes {
		p.do(command{Do: "profile"})
	}
}

// pause lets the load run, to measure it.
func pause(d time.Duration) {
	timer := time.NewTimer(d)
	<-timer.C
}
