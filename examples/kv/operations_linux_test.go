package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testenv"
)

// pageBlocks returns the commands of a section of a Markdown page, block by block, and the output
// that it shows.
func pageBlocks(t *testing.T, page, section string) (commands, shown []string) {
	t.Helper()
	_, text, found := strings.Cut(page, "# "+section+"\n")
	if !found {
		t.Fatalf("the page has no section %q", section)
	}
	kind, block := "", ""
	for line := range strings.Lines(text) {
		fence, isFence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case isFence && kind == "":
			kind, block = fence, ""
		case isFence && kind == "sh":
			kind, commands = "", append(commands, block)
		case isFence && kind == "text":
			kind, shown = "", append(shown, block)
		case isFence:
			kind = ""
		case kind == "" && strings.HasPrefix(line, "#"):
			return commands, shown
		default:
			block += line
		}
	}
	return commands, shown
}

var (
	varying = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f]*`)
	role    = regexp.MustCompile(`\b(leader|follower)\b`)
	spaces  = regexp.MustCompile(` +`)
	renamed = regexp.MustCompile(`\bcluster kv[0-9]+`)
)

// alike returns a line of output without what differs between two runs: numbers, roles, the
// cluster's name, and the width of columns.
func alike(line string) string {
	line = renamed.ReplaceAllString(role.ReplaceAllString(strings.TrimSpace(line), "ROLE"), "cluster kv")
	return varying.ReplaceAllString(spaces.ReplaceAllString(line, " "), "N")
}

// prelude keeps the nodes' network and processes apart from the machine's, builds nothing, and
// makes a command that fails end the run.
const prelude = `set -eE -o pipefail
trap 'echo "FAILED: $BASH_COMMAND"' ERR
ip link set lo up
go() { [ "$3" = kv ] || [ "$3" = millrace ] || cp kv "$3"; }
untilLeaderless() { until ./millrace status | grep -q 'no quorum without voters .2 3.'; do sleep 0.1; done; }
export TZ=UTC
unset MILLRACE_TOKEN # the page must provide one
`

// TestOperationsPage runs the manual's procedures as they stand there. Steps that begin with $ are
// what happens in between.
func TestOperationsPage(t *testing.T) {
	testenv.OnlyFull(t, "runs nine clusters to check the manual; the tests of command millrace cover its steps")
	t.Parallel()
	var data []byte
	for _, name := range []string{"operations.md", "backup.md", "compatibility.md"} {
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		data = append(data, page...)
	}
	for _, tool := range []string{"bash", "curl", "flock", "ip"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	const (
		start, ready, recovery = "A cluster to practice on", "$./millrace status --wait", "Recover from the node that is left"
		wayBack                = " and back" // runs the way back of the section, too
	)
	millrace := buildTool(t)
	for name, steps := range map[string][]string{
		"lost quorum": {start, ready, "$kill -9 $(cat kv-2.pid) $(cat kv-3.pid); rm -r kv-data/3; mkdir found; mv kv-data/2 found; untilLeaderless", "Lost quorum",
			recovery + wayBack, "$cluster=kv; mv found/2 kv-data; start 1; start 2; ./kv get color"},
		"second disaster": {start, ready, "$kill -9 $(cat kv-2.pid) $(cat kv-3.pid); rm -r kv-data/2 kv-data/3", recovery, "Back up", "Replace a node",
			"$./kv get color; ./kv put color blue; kill -9 $(cat kv-1.pid) $(cat kv-2.pid); rm -r kv-data/1 kv-data/2", "again: " + recovery,
			"$[ $(./kv get color) = blue ]"},
		"bring back": {start, ready, "$kill -9 $(cat kv-2.pid) $(cat kv-3.pid); wait $(cat kv-2.pid) || true", "Bring a node back",
			"$stop 2; start 2 -listen 127.0.0.1:7012; ./kv get color"},
		"all move": {start, ready, "All addresses change",
			"$until [ $(./millrace status | grep -c ':710[123] ') = 3 ]; do sleep 0.1; done; ./kv get color"},
		"restored disk": {start, ready, "$stop 3; cp -a kv-data/3 older; start 3; ./kv put color blue", ready,
			"$stop 3; rm -r kv-data/3; mv older kv-data/3; start 3", "Restored disk",
			"$grep -q 'replaced by an older copy' kv-3.log; ./kv put color green; ./kv get -nodes 127.0.0.1:8003 color"},
		"returning node": {start, ready, "$./kv get color; stop 3; ./kv put color blue; sleep 2", "A returning node fills its disk",
			"$[ $(./kv get -nodes 127.0.0.1:8003 color) = blue ]"},
		"replace":   {start, ready, "Replace a node", "$./kv get -nodes 127.0.0.1:8004 color"},
		"bad entry": {start, ready, "$./kv put color blue", "An entry that stops every node", "$start 1; ./kv get -nodes 127.0.0.1:8001 color"},
		"upgrade": {start, ready, "Rolling restart and upgrade", "$umask 022", "Back up", "$[ $(stat -c %a $backup.tar) = 600 ]",
			"$./kv put color red", "Restore into the cluster", "$[ $(./kv get color) = green ]",
			"Restore into a new cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // most of the time, they wait
			script, want := prelude+"ln -s '"+millrace+"' millrace\n", []string{"green\n"}
			for _, step := range steps {
				if command, between := strings.CutPrefix(step, "$"); between {
					script += command + "\n"
					continue
				}
				step, again := strings.CutPrefix(step, "again: ")
				step, back := strings.CutSuffix(step, wayBack)
				commands, shown := pageBlocks(t, string(data), step)
				if len(commands) == 0 {
					t.Fatalf("the section %q has no commands", step)
				}
				if step == recovery && !back {
					commands = commands[:len(commands)-1]
				}
				if again { // node 4 is left, and the name kv2 was used
					for i := range commands {
						commands[i] = strings.NewReplacer("left=1", "left=4", "cluster=kv2", "cluster=kv3").Replace(commands[i])
					}
				}
				if step == start {
					commands = commands[:2] // the third one breaks the cluster
				}
				script += strings.Join(commands, "")
				want = append(want, shown...)
			}
			out := runApart(t, script)
			got := map[string]bool{}
			for line := range strings.Lines(out) {
				got[alike(line)] = true
			}
			for line := range strings.Lines(strings.Join(want, "")) {
				if !got[alike(line)] && !strings.HasPrefix(strings.TrimSpace(line), "setting TLS") && !strings.HasPrefix(strings.TrimSpace(line), "level=ERROR") {
					t.Errorf("the page shows %q, and nothing like it was printed", strings.TrimSpace(line))
				}
			}
			if t.Failed() {
				t.Logf("commands:\n%s\noutput:\n%s", script, out)
			}
		})
	}
}

// TestStopSparesOtherPrograms: after a reboot, the ID of a node's process may belong to another
// program.
func TestStopSparesOtherPrograms(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, tool := range []string{"bash", "flock", "ip"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	commands, _ := pageBlocks(t, string(data), "A cluster to practice on")
	runApart(t, prelude+commands[0]+`
start 1 -init 1=127.0.0.1:7001
stop 1
sleep 1000 & echo $! > kv-1.pid
stop 1
kill -0 $!
if stop 2 2> /dev/null; then false; fi
`)
}

// TestUnitFile: with the flags in the unit file and its comment, nodes form a cluster, and one that
// lost its disk replaces itself.
func TestUnitFile(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("kv@.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, tool := range []string{"bash", "ip"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	_, command, _ := strings.Cut(string(unit), "\nExecStart=/usr/local/bin/")
	command, _, _ = strings.Cut(command, "\n")
	_, flags, _ := strings.Cut(string(unit), "KV_FLAGS=")
	flags, _, _ = strings.Cut(flags, " -cert ")
	flags = strings.NewReplacer(
		"-listen 10.0.0.1", "-listen 127.0.0.$1", "-http 10.0.0.1", "-http 127.0.0.$1", "10.0.0.", "127.0.0.",
	).Replace(flags)
	runApart(t, prelude+`
unit() { KV_FLAGS="`+flags+`"; ./`+strings.ReplaceAll(command, "%i", "$1")+` & }
unit 1
unit 2
unit 3
./kv put -nodes 127.0.0.3:8001 color green
kill $!
wait $! # systemd takes any other exit code than 0 for a failure
rm -r kv-data/3
unit 3
[ $(./kv get -nodes 127.0.0.3:8001 color) = green ]
`)
}

// TestLargerDiskIsWritable: the unit's sandbox must include the directory to which "Full disk"
// moves the data.
func TestLargerDiskIsWritable(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	links := regexp.MustCompile(`ln -s (/\S+) kv-data/`).FindAllStringSubmatch(string(page), -1)
	if len(links) == 0 {
		t.Fatal("the page links no data directory to another disk")
	}
	for _, link := range links {
		if want := "ReadWritePaths=" + link[1] + "\n"; !strings.Contains(string(page), want) {
			t.Errorf("the page moves data to %s, but lacks the line %q", link[1], want)
		}
	}
}

// runApart runs a script with a network and processes of its own: the page uses fixed ports, and
// the processes end with the script.
func runApart(t *testing.T, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := build(t)
	bash := exec.CommandContext(ctx, "bash", "-c", script)
	bash.Dir = filepath.Dir(c.binary)
	bash.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
	if os.Geteuid() != 0 {
		bash.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		bash.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		bash.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	out, err := bash.CombinedOutput()
	if bash.ProcessState == nil {
		t.Skipf("can't run it apart from the machine: %v", err)
	}
	if err != nil {
		t.Fatalf("%v\n%s\noutput:\n%s", err, script, out)
	}
	return string(out)
}
