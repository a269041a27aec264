//go:build root

package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

var allLibraries = flag.Bool("hosts.libraries", false, "also build the other libraries with bench.sh, and measure them on hosts")

// resultsOnHosts runs a command for a short time, and returns its output and its checked results.
func resultsOnHosts(t *testing.T, binary string, args ...string) (string, []result.Result) {
	t.Helper()
	var file string
	code, stdout, stderr := measured(func() (int, string, string) {
		file = filepath.Join(t.TempDir(), "all.jsonl")
		short := []string{"--duration", "500ms", "--warmup", "0s", "--rounds", "1", "--clients", "4", "--json", file, "--out", filepath.Dir(file)}
		return runBinary(t, binary, slices.Insert(slices.Clone(args), 1, short...)...)
	})
	results, err := result.ReadFile(file)
	if code != exitOK || err != nil {
		t.Fatalf("exit code %d, %v: %s%s", code, err, stdout, stderr)
	}
	for _, r := range results {
		if !r.Safety.OK || !r.Hosts || r.Floor <= 0 || r.Leader == 0 || r.NodeDetails[r.Leader-1].Host != "a" {
			t.Errorf("%s: floor %g, leader %d of %+v, safety %+v", r.Measurement(), r.Floor, r.Leader, r.NodeDetails, r.Safety)
		}
		for _, n := range r.NodeDetails {
			if (n.CPU == nil && r.Event == "") || n.Stolen == nil || n.Pauses == nil || n.Others == nil || n.Sync <= 0 || n.RoundTrip <= 0 || n.Machine.Filesystem != "tmpfs" {
				t.Errorf("%s: node %+v", r.Measurement(), n)
			}
		}
		for _, name := range r.ProfileFiles {
			if info, err := os.Stat(filepath.Join(filepath.Dir(file), name)); err != nil || info.Size() == 0 {
				t.Errorf("profile %s is empty or missing: %v", name, err)
			}
		}
	}
	return stdout, results
}

func TestHostsAreMeasured(t *testing.T) {
	t.Parallel()
	s, binary := newHostsAndProgram(t)
	s.on(t, 1, "ip", "addr", "add", s.addresses[1]+"0/24", "dev", "eth0")
	where := []string{"--hosts", "a,b=" + s.addresses[1] + "0:9000,behind", "--data-dir", s.disk + `/-n "it's"/$(touch x) *`}
	for _, c := range []struct {
		args              string
		results, profiles int
		says              string
	}{
		{"latency --insecure --connections 0,1", 2, 0, "etcd: no program"},
		{"run quick --net tls --cpuprofile " + t.TempDir(), 1, 4, "p99/floor"},
		{"run cloud-disk --insecure --write-at follower --groups 1,2", 2, 0, "node 2 on host a"},
		{"run durable --net tls,gnet-tls --wal-backend tidwall --keys 100", 2, 0, "net gnet-tls"},
		{"run three-zones --insecure --rounds 2", 2, 0, "delay 1ms"},
		{"run service --insecure --compression s2 --calls-max 2048", 2, 0, "clients in each node's process"},
		{"run leader-kill --insecure --rate 200 --duration 15s", 1, 0, "restarted and caught up"},
	} {
		t.Run(strings.Join(strings.Fields(c.args)[:2], " "), func(t *testing.T) {
			stdout, results := resultsOnHosts(t, binary, append(splitArgs(c.args), where...)...)
			if len(results) != c.results || len(results[0].ProfileFiles) != c.profiles || !strings.Contains(stdout, c.says) {
				t.Errorf("%d results with the profiles %q, want %+v:\n%s", len(results), results[0].ProfileFiles, c, stdout)
			}
			if last := results[len(results)-1]; last.Round > 1 && last.Floor == results[0].Floor {
				t.Errorf("both rounds have the floor %g, want a probe in each", last.Floor)
			}
			s.awaitClean(t)
		})
	}
}

func TestNarrowLinkOfHostIsNamed(t *testing.T) {
	s, binary := newHostsAndProgram(t)
	if _, err := exec.LookPath("tc"); err != nil {
		t.Skip("needs the program tc")
	}
	leaderSends := func(rate string) result.Result {
		mustRun(t, "tc", "-n", s.namespaces[0], "qdisc", "replace", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "16kb", "limit", "16mb")
		out := t.TempDir()
		const args = "run durable --hosts a,b,c --insecure --connections 0 --clients 128 --inflight 1 --payload 1000 --warmup 1s --duration 2s"
		if code, stdout, stderr := runBinary(t, binary, append(splitArgs(args), "--data-dir", s.disk, "--out", out)...); code != exitOK {
			t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
		}
		return saved(t, out)[0]
	}
	narrow := leaderSends("8mbit")
	wantLimit(t, result.LimitNetwork, narrow, leaderSends("40mbit"))
	if sent := narrow.NodeLoads[0].SentBytesPerS; sent < 0.5e6 || sent > 1.3e6 {
		t.Errorf("the leader sent %.0f bytes a second, want about the link's million", sent)
	}
}

func TestHostsNeedConsentForEachRow(t *testing.T) {
	t.Parallel()
	s, binary := newHostsAndProgram(t)
	profile := filepath.Join(t.TempDir(), "mixed.yaml")
	if err := os.WriteFile(profile, []byte("net: tls\nrows: {secure: {}, open: {net: tcp}}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	code, _, stderr := runBinary(t, binary, "run", profile, "--hosts", "a,b,c", "--data-dir", s.disk, "--duration", "100ms", "--out", t.TempDir())
	if code != exitUsage || !strings.Contains(stderr, "want --insecure") {
		t.Errorf("exit code %d, want a refusal of the row without TLS: %s", code, stderr)
	}
}

func TestHostsOutlastAnOutage(t *testing.T) {
	t.Parallel()
	s, binary := newHostsAndProgram(t)
	run := start(t, t.TempDir(), binary, "run", "latency", "--hosts", "a,b,c", "--insecure", "--data-dir", s.disk, "--rate", "100", "--duration", "1h")
	s.awaitNodes(t, run)
	t.Run("cut off", func(t *testing.T) {
		s.block(t, 1, 22)
		run.says("Host b does not answer")
	})
	run.says("Host b answers again")
	if code := run.end(os.Interrupt); code != exitInterrupted {
		t.Errorf("exit code %d: %s", code, run.words())
	}
	s.awaitClean(t)
}

func TestHostsRunAllLibraries(t *testing.T) {
	if !*allLibraries {
		t.Skip("needs -hosts.libraries")
	}
	s := newSSHHosts(t)
	script, err := filepath.Abs("../bench.sh")
	if err != nil {
		t.Fatal(err)
	}
	stdout, results := resultsOnHosts(t, s.reachedBy(t, script), "latency", "--hosts", "a,b,c", "--insecure", "--data-dir", s.disk, "--connections", "0,1")
	t.Log(stdout)
	if want := 2 * (1 + len(latencyPeers)); len(results) != want {
		t.Errorf("%d results, want %d", len(results), want)
	}
	s.awaitClean(t)
}

func TestHostsThatCannotBeUsedAreNamed(t *testing.T) {
	t.Parallel()
	s, binary := newHostsAndProgram(t)
	for _, c := range []struct {
		name, args string
		prepare    func(*testing.T)
		says       []string
	}{
		{"no consent", "a,b,c --insecure=false", nil, []string{"--hosts a: ", "want --insecure"}},
		{"unreachable", "a,gone,c", nil, []string{"host gone: ", "connect to host"}},
		{"password", "a,keyless,c", nil, []string{"host keyless: ", "Permission denied"}},
		{"password of a jump host", "a,b,behind-keyless", nil, []string{"host behind-keyless: ssh prompts for", "assword"}},
		{"one machine twice", "a,c,behind", nil, []string{"host behind: ", "also the address of c"}},
		{"foreign address", "a,b=" + s.addresses[2], nil, []string{"host b: ", "cannot assign"}},
		{"loopback", "a=127.0.0.1,b,c", nil, []string{"host a: ", "127.0.0.1 is a loopback address"}},
		{"name of loopback", "a,b=localhost,c", nil, []string{"host b: ", "resolves localhost to the loopback address"}},
		{"port of ssh", "a,keyless:22,c", nil, []string{"want ssh://keyless:22"}},
		{"port in use", "a,b=:22", nil, []string{"host b: ", "in use"}},
		{"blocked port", "a,b,c", func(t *testing.T) { s.block(t, 2, 7002) }, []string{"host c: ", ":7002", "timeout"}},
		{"full disk", "a,b,c", func(t *testing.T) { s.fill(t, 1) }, []string{"host b: the disk is full"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.prepare != nil {
				c.prepare(t)
			}
			code, _, stderr := runBinary(t, binary, append([]string{"latency", "--quiet", "--insecure", "--data-dir", s.disk, "--hosts"}, splitArgs(c.args)...)...)
			t.Log(stderr)
			if code == exitOK || strings.Count(stderr, "\n") != 1 || slices.ContainsFunc(c.says, func(w string) bool { return !strings.Contains(stderr, w) }) {
				t.Errorf("exit code %d, want a failure and one line with %q", code, c.says)
			}
			s.awaitClean(t)
		})
	}
}

func TestHostsAreCleanAfterAnyEnd(t *testing.T) {
	t.Parallel()
	const foreign = "data-1" // is named like a run's directory
	for _, c := range []struct {
		name string
		end  func(*testing.T, *sshHosts, *started)
		code int
		says string
	}{
		{"ctrl-C", func(_ *testing.T, _ *sshHosts, run *started) { run.end(os.Interrupt) }, exitInterrupted, "Interrupted"},
		{"kill -9", func(_ *testing.T, _ *sshHosts, run *started) { run.end(syscall.SIGKILL) }, -1, ""},
		{"first host cut off", func(t *testing.T, s *sshHosts, _ *started) { s.block(t, 0, 22) }, exitFailed, "host a: "},
		{"other host cut off", func(t *testing.T, s *sshHosts, _ *started) { s.block(t, 2, 22) }, exitFailed, "host c: "},
		{"full disk", func(t *testing.T, s *sshHosts, _ *started) { s.fill(t, 1) }, exitFailed, "host b: the disk is full"},
	} {
		t.Run(c.name, func(t *testing.T) {
			// Each case has hosts of its own, since a run waits a minute for one that is cut off.
			t.Parallel()
			s, binary := newHostsAndProgram(t)
			for host := range s.servers {
				s.on(t, host, "mkdir", filepath.Join(s.disk, foreign))
			}
			run := start(t, t.TempDir(), binary, "latency", "--hosts", "a,b,c", "--insecure", "--data-dir", s.disk, "--rate", "100", "--duration", "1h")
			s.awaitNodes(t, run)
			s.awaitEach(t, func(host int) error {
				listening := s.on(t, host, "ss", "-Hltn", "sport != 22")
				if strings.Count(listening, "\n") != 2 || strings.Count(listening, s.addresses[host]+":700") != 2 {
					return fmt.Errorf("want two ports of its address, but it listens on\n%s", listening)
				}
				return nil
			})
			c.end(t, s, run)
			select {
			case <-run.ended:
			case <-time.After(patience):
				t.Fatalf("the run goes on: %s", run.words())
			}
			t.Log(run.words())
			if code := run.process.ProcessState.ExitCode(); code != c.code || !strings.Contains(run.words(), c.says) {
				t.Errorf("exit code %d, want %d and %q", code, c.code, c.says)
			}
			s.awaitClean(t, foreign)
		})
	}
}
