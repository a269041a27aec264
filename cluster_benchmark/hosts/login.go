package hosts

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
)

const (
	// connectDefault is ConnectTimeout where the user has none. That of the system takes minutes.
	connectDefault = 7 * time.Second
	// loginExtra lets ssh report its own timeout first.
	loginExtra = 3 * time.Second
	// jumpsMax ends a configuration in which a host is its own jump host.
	jumpsMax = 4
)

// login says how long it may take to reach a host's shell.
type login struct {
	// connect is ssh's ConnectTimeout, and whole bounds the time until a script runs.
	connect, whole time.Duration
}

// sshSettings returns the user's settings for a destination, by their names in lower case.
// It has none if ssh fails, which the login then explains.
func sshSettings(ctx context.Context, destination string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, silenceMax) // Match exec may run any command
	defer cancel()
	ssh := exec.CommandContext(ctx, "ssh", "-G", "--", destination)
	var err error
	if ssh.Env, err = withoutPrompts(); err != nil {
		return nil
	}
	cleanup.Detach(ssh)
	ssh.WaitDelay = reasonTimeout / 4
	out, _ := ssh.Output()
	settings := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		settings[name] = value
	}
	return settings
}

// newLogin follows the ConnectTimeout and ConnectionAttempts of a destination and its jump hosts.
func newLogin(destination string, settingsOf func(destination string) map[string]string) login {
	settings := settingsOf(destination)
	jumps := jumpTime(settings, settingsOf, jumpsMax)
	connect := connectTimeout(settings)
	if connect == 0 {
		// Our default also runs while ssh waits for the jump hosts, so it must not cut them short.
		return login{connectDefault + jumps, connectDefault*attempts(settings) + jumps + loginExtra}
	}
	return login{connect, max(connectDefault, connect*attempts(settings)+jumps) + loginExtra}
}

// connectTimeout is 0 if the user has set none.
func connectTimeout(settings map[string]string) time.Duration {
	seconds, err := strconv.Atoi(settings["connecttimeout"])
	if err == nil && seconds == 0 { // which means no limit
		return 24 * time.Hour
	}
	return time.Duration(seconds) * time.Second
}

func attempts(settings map[string]string) time.Duration {
	n, _ := strconv.Atoi(settings["connectionattempts"]) // 0 if it is missing
	return time.Duration(max(1, n))
}

// jumpTime returns the time that the user allows a destination's jump hosts.
func jumpTime(settings map[string]string, settingsOf func(string) map[string]string, depth int) (all time.Duration) {
	jumps := settings["proxyjump"]
	if jumps == "" || depth == 0 {
		return 0
	}
	for jump := range strings.SplitSeq(jumps, ",") {
		own := settingsOf("ssh://" + strings.TrimPrefix(jump, "ssh://")) // the form that may have a port
		all += connectTimeout(own)*attempts(own) + jumpTime(own, settingsOf, depth-1)
	}
	return all
}

// namePort matches a name with a port, which ssh takes for a name alone.
var namePort = regexp.MustCompile(`^([^:/]+):(\d+)$`)

// explainPort adds the forms that have a port to the failed login of such a name. The login is
// tried first, since ssh's configuration may have an alias like that.
func explainPort(name string, err error) error {
	parts := namePort.FindStringSubmatch(name)
	if parts == nil {
		return err
	}
	return fmt.Errorf("%w; want ssh://%s if that is the port of ssh, or %s=:%s if it is for Raft", err, name, parts[1], parts[2])
}
