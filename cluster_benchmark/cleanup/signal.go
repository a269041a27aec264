package cleanup

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Interrupted returns a context that ends with ctrl-C, SIGTERM or a closed terminal.
func Interrupted(parent context.Context) (ctx context.Context, stop context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as nohup wants it
		signals = append(signals, syscall.SIGHUP)
	}
	return signal.NotifyContext(parent, signals...)
}

// Context is [Interrupted] for a command that has to clean up. Until stop is called, a closed pipe
// is a write error, not the end of this process.
func Context(parent context.Context) (ctx context.Context, stop context.CancelFunc) {
	ctx, end := Interrupted(parent)
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	return ctx, func() {
		signal.Stop(pipes)
		end()
	}
}

// parentLook is the interval at which a process checks that its parent still runs.
const parentLook = time.Second

// Served is [Context] for a child process: the context also ends when the parent is gone.
func Served(parent context.Context) (context.Context, context.CancelFunc) {
	signalled, stop := Context(parent)
	ctx, end := context.WithCancel(signalled)
	done := make(chan struct{})
	// Goroutine: polls whether the parent process is alive; ends when it is gone, or with ctx.
	go func() {
		defer close(done)
		ticker := time.NewTicker(parentLook)
		defer ticker.Stop()
		for starter := os.Getppid(); os.Getppid() == starter; {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
		}
		end()
	}()
	return ctx, func() {
		end()
		<-done
		stop()
	}
}
