package hosts

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/internal/brief"
)

// marker begins the lines that are meant for the suite. A login script may print others.
const marker = "millrace-says"

// readyWord follows the marker once the agent runs.
const readyWord = "ready"

// The scripts have no single quotes, backslashes or exclamation marks, so that any login shell
// passes them to sh unchanged.
const (
	// prologue reads the data directory, and finds the part of it that exists.
	prologue = `IFS= read -r dir || exit; base=$dir;
		until [ -e "$base" ]; do base=$(dirname "$base") || exit; done;
		[ -d "$base" ] && [ -w "$base" ] || { printf "%s is not a writable directory" "$base" >&2; exit 1; };`

	// inquiryScript prints the platform, the addresses of the connection, and the free space.
	inquiryScript = prologue + `
		echo ` + marker + ` "$(uname -sm)";
		echo ` + marker + ` "$SSH_CONNECTION";
		echo ` + marker + ` "$(df -Pk "$base" | tail -n 1)"`

	// agentScript says how it will unpack the suite, receives it and runs it. No heartbeats arrive
	// yet, so the loop reports the bytes received, and ends a copy that has stalled for silenceMax.
	agentScript = prologue + `
		unpack=cat; command -v gzip >/dev/null 2>&1 && unpack="gzip -dc"; echo ` + marker + ` $unpack;
		read -r size || exit; file=; sent=;
		remove() { rm -f "$file" "$sent"; }; trap remove EXIT; trap exit HUP PIPE TERM;
		file=$(mktemp "$base/.millrace.XXXXXX") && sent=$(mktemp "$base/.millrace.XXXXXX") || exit;
		exec 3<&0; head -c "$size" <&3 >"$sent" & copy=$` + lastJob + `; idle=0; got=0;
		while kill -0 $copy 2>/dev/null; do
			sleep 0.1; before=$got; got=$(wc -c <"$sent"); idle=$((got > before ? 0 : idle + 1));
			[ $idle -lt 600 ] || kill $copy; echo ` + marker + ` $got;
		done;
		wait $copy && [ $(wc -c <"$sent") -eq "$size" ] && $unpack <"$sent" >"$file" && rm "$sent" && chmod u+x "$file" || exit;
		[ -x "$file" ] || { printf "%s does not allow programs to run (noexec)" "$base" >&2; exit 1; };
		"$file" ` + AgentCommand + ` "$dir"`

	// lastJob is the one exception: csh leaves an exclamation mark alone before a space.
	lastJob = "! "
)

// reasonTimeout is how long ssh may take to say why its connection has ended.
const reasonTimeout = 2 * time.Second

// shell is a script that runs on a host.
type shell struct {
	process *cleanup.Child
	said    *cleanup.Output
	in      io.WriteCloser
	out     *bufio.Reader
	outPipe io.Closer
	watched *watchedReader // is behind out
	// open ends when ssh is killed. Its cause wraps [errSilent] if that was the reason.
	open context.Context
	end  context.CancelCauseFunc
}

// logIn runs a script on a host, and returns the words of its first line. From then on, the
// connection may be silent for up to silenceMax.
func (c *Cluster) logIn(ctx context.Context, h *host, script string) (*shell, []string, error) {
	s, err := startShell(h, script, c.Dir)
	if err != nil {
		return nil, nil, err
	}
	late := fmt.Errorf("no answer within %v; a longer ConnectTimeout in ssh's configuration gives the login more time", h.login.whole)
	ctx, cancel := context.WithTimeoutCause(ctx, h.login.whole, late)
	defer cancel()
	words, err := s.line(ctx)
	if err != nil {
		return nil, nil, explainPort(h.Name, err)
	}
	// Goroutine: watches for silence; ends with the shell, and is awaited by Close.
	c.serving.Go(func() {
		c.watch(s.open, h, s.watched, func(why error) {
			s.end(why)
			s.kill()
		})
	})
	return s, words, nil
}

// startShell runs a script on a host, and sends it the data directory.
func startShell(h *host, script, dir string) (*shell, error) {
	timeout := fmt.Sprintf("ConnectTimeout=%.0f", h.login.connect.Seconds())
	ssh := exec.Command("ssh", "-T", "-o", "BatchMode=yes", "-o", timeout, "-o", "LogLevel=ERROR",
		"-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",
		"--", h.Name, "sh -c '"+strings.Join(strings.Fields(script), " ")+"'")
	var err error
	if ssh.Env, err = withoutPrompts(); err != nil {
		return nil, err
	}
	cleanup.Detach(ssh)
	ssh.WaitDelay = reasonTimeout / 4 // a ControlMaster that persists may keep the standard error open

	// The pipe of StdoutPipe would be closed when ssh exits, before its last lines are read.
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer write.Close()
	ssh.Stdout = write
	s := &shell{said: new(cleanup.Output), watched: &watchedReader{Reader: read}, outPipe: read}
	s.out = bufio.NewReader(s.watched)
	s.open, s.end = context.WithCancelCause(context.Background())
	if s.in, err = ssh.StdinPipe(); err == nil {
		s.process, err = cleanup.Watch(ssh, s.said)
	}
	if err != nil {
		return nil, errors.Join(err, read.Close())
	}
	fmt.Fprintln(s.in, plainPath(dir)) // if ssh has failed already, the first read says why
	return s, nil
}

// plainPath returns a directory in a form that no program takes for an option. Scripts begin in the
// home directory.
func plainPath(dir string) string {
	if dir == "~" || strings.HasPrefix(dir, "~/") {
		return "." + dir[1:]
	}
	if strings.HasPrefix(dir, "/") {
		return dir
	}
	return "./" + dir
}

// line returns the words of the next line with the marker. It fails if ctx ends, and a failure
// closes the shell.
func (s *shell) line(ctx context.Context) (words []string, err error) {
	// Goroutine: ends the wait; returns at once.
	defer context.AfterFunc(ctx, s.kill)()
	for {
		line, err := s.out.ReadString('\n')
		if err != nil {
			return nil, cmp.Or(context.Cause(ctx), s.close(reasonTimeout), errDisconnected)
		}
		if _, rest, found := strings.Cut(line, marker); found {
			return strings.Fields(rest), nil
		}
	}
}

// kill ends ssh. It also closes the pipes, which a ControlMaster may hold.
func (s *shell) kill() {
	s.end(nil)
	_ = errors.Join(s.process.Process.Kill(), s.in.Close(), s.outPipe.Close()) // any of them may have ended
}

// reasonLines is how many of ssh's last lines explain a failure. With a jump host, the cause is not
// the last.
const reasonLines = 4

// needsUser matches what ssh says if it can't log in by itself.
var needsUser = regexp.MustCompile(`Permission denied \(|Host key verification failed|` + promptWords)

// close ends the script's input, waits for ssh to exit, and returns why it has failed.
func (s *shell) close(patience time.Duration) error {
	defer s.kill()
	_ = s.in.Close() // it may be closed already
	select {
	case <-s.process.Ended():
	case <-time.After(patience):
		s.kill()
		<-s.process.Ended()
		return errDisconnected
	}
	if why := context.Cause(s.open); errors.Is(why, errSilent) {
		return why
	}
	if s.process.ProcessState.Success() {
		return nil
	}
	lines := strings.FieldsFunc(s.said.String(), func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) == 0 {
		return fmt.Errorf("%w: ssh ended with %w", errDisconnected, s.process.Err())
	}
	reason := brief.Text(strings.Join(lines[max(0, len(lines)-reasonLines):], "; "))
	if needsUser.MatchString(reason) {
		reason = strings.TrimSuffix(reason, ".") + "; want a login without a prompt: a key or an agent, and a known host"
	}
	return errors.New(reason)
}

// goArch has Go's names for the machines that uname prints, where they differ.
var goArch = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "i386": "386", "i686": "386", "armv7l": "arm", "loongarch64": "loong64"}

// platformWords keeps a host from choosing paths on this machine.
var platformWords = regexp.MustCompile(`^\w+$`)

// inquire asks a host's shell what is needed before anything is built.
func (c *Cluster) inquire(ctx context.Context, h *host) error {
	h.login = newLogin(h.Name, func(destination string) map[string]string { return sshSettings(ctx, destination) })
	s, system, err := c.logIn(ctx, h, inquiryScript)
	if err != nil {
		return err
	}
	var connection, space []string
	for _, words := range []*[]string{&connection, &space} {
		if *words, err = s.line(ctx); err != nil {
			return err
		}
	}
	if err := s.close(silenceMax); err != nil {
		return err
	}
	if len(system) != 2 || !platformWords.MatchString(system[0]+system[1]) {
		return fmt.Errorf("uname -sm prints %s, want a system and a machine", brief.Quote(strings.Join(system, " ")))
	}
	h.platform = strings.ToLower(system[0]) + "/" + cmp.Or(goArch[system[1]], system[1])

	// This is the host's own end of the connection, so it can listen there even behind a NAT.
	if h.Address == "" && len(connection) == 4 {
		h.Address = connection[2]
	}
	if h.Address == "" {
		return fmt.Errorf("its sshd does not set SSH_CONNECTION, want the address for Raft, as in %s=10.0.0.1", h.Name)
	}
	if len(space) >= 6 { // otherwise the agent finds a full disk
		if kib, err := strconv.ParseUint(space[3], 10, 64); err == nil {
			return checkSpace(c.Dir, kib<<10, startBytesMin)
		}
	}
	return nil
}

// startAgent copies the suite to a host, and returns the shell in which it runs as the agent.
func (c *Cluster) startAgent(ctx context.Context, h *host, suite packed, u *upload) (*shell, error) {
	s, unpack, err := c.logIn(ctx, h, agentScript)
	if err != nil {
		return nil, err
	}
	data := suite.plain
	if slices.Contains(unpack, "gzip") {
		data = suite.compressed
	}
	u.size.Store(int64(len(data)))
	var sender sync.WaitGroup
	defer sender.Wait()
	// Goroutine: sends the suite; ends once the host has it or the shell is closed, and is awaited
	// above.
	sender.Go(func() {
		fmt.Fprintln(s.in, len(data))
		_, _ = s.in.Write(data) // the reader says why it has failed
	})
	// On a slow link, ssh holds megabytes, so only the host knows the progress.
	for {
		words, err := s.line(ctx)
		if err != nil {
			return nil, err
		}
		said := strings.Join(words, " ")
		if said == readyWord {
			u.sent.Store(int64(len(data)))
			return s, nil
		}
		if got, err := strconv.ParseInt(said, 10, 64); err == nil {
			u.sent.Store(got)
		}
	}
}
