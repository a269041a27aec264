//go:build root

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/internal/testenv"
)

// These are not in every PATH.
const sshd, nft = "/usr/sbin/sshd", "/usr/sbin/nft"

// sshHosts is the hosts a, b and c: an sshd in each of three network namespaces, with a disk of its
// own.
type sshHosts struct {
	namespaces, addresses []string
	servers               []*started
	// disk is the path at which each host has its disk.
	disk string
	// dir has the ssh that knows these hosts.
	dir string
}

// newSSHHosts starts the hosts, and configures an ssh for them; see [sshHosts.reachedBy]. That also
// has these names: behind is c through the jump host a; keyless is b without a key; behind-keyless
// is c through keyless; and gone is an address that nothing answers.
func newSSHHosts(t *testing.T) *sshHosts {
	for _, program := range []string{sshd, "ssh", nft} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs the program ", program)
		}
	}
	// Only the hosts see a tmpfs at this path, so results show whose mounts were read.
	s, dir := &sshHosts{disk: testenv.DiskDir(t)}, t.TempDir()
	s.dir = dir
	s.namespaces, s.addresses = namespaces(t, 3)
	key := filepath.Join(dir, "key")
	mustRun(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	ssh, _ := exec.LookPath("ssh")
	for name, text := range map[string]string{
		"ssh":        fmt.Sprintf("#!/bin/sh\nexec '%s' -F '%s/ssh_config' \"$@\"\n", ssh, dir),
		"ssh_config": fmt.Sprintf(sshConfig, s.addresses[0], s.addresses[1], s.addresses[2], key),
		// Instead of the login scripts of this machine, a greeting precedes each command.
		"sshd_config": fmt.Sprintf("HostKey %s\nAuthorizedKeysFile %[1]s.pub\nStrictModes no\nPidFile none\nUsePAM yes\nSetEnv HOME=%[2]s\n"+
			"ForceCommand printf welcome; eval \"$SSH_ORIGINAL_COMMAND\"\n", key, dir),
	} {
		if err := writeProgram(filepath.Join(dir, name), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	const boot = `mount -t tmpfs -o size=2g disk "$1" && mount -t tmpfs run /run && mkdir /run/sshd && exec ` + sshd + ` -D -e -f "$2/sshd_config"`
	for _, name := range s.namespaces {
		server := start(t, dir, "ip", "netns", "exec", name, "sh", "-c", boot, "sh", s.disk, dir)
		server.says("Server listening")
		s.servers = append(s.servers, server)
		// A session whose connection was cut would keep the server's output open.
		t.Cleanup(func() {
			_ = exec.Command("sh", "-c", `kill -9 $(ip netns pids "$0")`, name).Run() // some may have ended
		})
	}
	return s
}

// reachedBy returns a script that becomes a program, with the hosts' ssh first in its PATH. A test
// that changed its own PATH could not run in parallel.
func (s *sshHosts) reachedBy(t *testing.T, program string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), filepath.Base(program))
	script := fmt.Appendf(nil, "#!/bin/sh\nexport PATH='%s':\"$PATH\"\nexec '%s' \"$@\"\n", s.dir, program)
	if err := writeProgram(path, script); err != nil {
		t.Fatal(err)
	}
	return path
}

// newHostsAndProgram returns new hosts, and the path of a suite that reaches them.
func newHostsAndProgram(t *testing.T) (*sshHosts, string) {
	t.Helper()
	s := newSSHHosts(t)
	return s, s.reachedBy(t, theProgram(t))
}

const sshConfig = `Host a
HostName %s
Host b keyless keyless:22
HostName %s
Host c behind behind-keyless
HostName %s
Host gone
HostName %[3]s9
Host behind
ProxyJump a
Host behind-keyless
ProxyJump keyless
Host keyless keyless:22
PubkeyAuthentication no
Host *
IdentityFile %[4]s
StrictHostKeyChecking no
UserKnownHostsFile %[4]s.known
KexAlgorithms curve25519-sha256
`

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
	return string(out)
}

// on runs a command on a host.
func (s *sshHosts) on(t *testing.T, host int, args ...string) string {
	t.Helper()
	return mustRun(t, append([]string{"nsenter", "-n", "-m", "-t", fmt.Sprint(s.servers[host].process.Process.Pid)}, args...)...)
}

// block drops a host's incoming packets for a port until the test ends.
func (s *sshHosts) block(t *testing.T, host, port int) {
	s.on(t, host, nft, fmt.Sprintf("table inet wall { chain in { type filter hook input priority 0; tcp dport %d drop; }; }", port))
	t.Cleanup(func() { s.on(t, host, nft, "delete table inet wall") })
}

// fill takes all space on a host's disk until the test ends.
func (s *sshHosts) fill(t *testing.T, host int) {
	s.on(t, host, "sh", "-c", `mount -o remount,size=$(($(df -m --output=used "$0" | tail -n 1) + 60))m "$0"`, s.disk)
	t.Cleanup(func() { s.on(t, host, "mount", "-o", "remount,size=2g", s.disk) })
}

// processes returns the command lines on a host, without those of sshd.
func (s *sshHosts) processes(t *testing.T, host int) (all []string) {
	for pid := range strings.FieldsSeq(mustRun(t, "ip", "netns", "pids", s.namespaces[host])) {
		if line, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(line) > 0 && !strings.HasPrefix(string(line), "sshd") {
			all = append(all, strings.ReplaceAll(string(line), "\x00", " "))
		}
	}
	return all
}

// awaitEach waits until a check passes for each host.
func (s *sshHosts) awaitEach(t *testing.T, check func(host int) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for host := range s.servers {
		if err := target.Await(ctx, func() error { return check(host) }); err != nil {
			t.Fatalf("host %d: %v", host+1, err)
		}
	}
}

// awaitNodes waits until each host runs a node.
func (s *sshHosts) awaitNodes(t *testing.T, run *started) {
	t.Helper()
	s.awaitEach(t, func(host int) error {
		if slices.ContainsFunc(s.processes(t, host), func(line string) bool { return strings.Contains(line, nodeName) }) {
			return nil
		}
		return fmt.Errorf("no node runs: %s", run.words())
	})
}

// awaitClean waits until the hosts have no processes, and only these files on their disks.
func (s *sshHosts) awaitClean(t *testing.T, want ...string) {
	t.Helper()
	s.awaitEach(t, func(host int) error {
		left, files := s.processes(t, host), strings.Fields(s.on(t, host, "ls", "-A", s.disk))
		if len(left) > 0 || !slices.Equal(files, want) {
			return fmt.Errorf("has the processes %q and the files %q, want none and %q", left, files, want)
		}
		return nil
	})
}
