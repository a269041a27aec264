package cleanup

import (
	"context"
	"os"
	"os/signal"
	"syscall"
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

// Served is [Context] for a child process: the context also ends when the parent calls [Interrupt],
// or is gone.
func Served(parent context.Context) (context.Context, context.CancelFunc) {
	signalled, stop := Context(parent)
	ctx, end := context.WithCancel(signalled)
	wait := watchParent()
	done := make(chan struct{})
	// Goroutine: watches the parent process; ends when that is gone or interrupts this one, or with
	// ctx.
	go func() {
		defer close(done)
		wait(ctx)
		end()
	}()
	return ctx, func() {
		end()
		<-done
		stop()
	}
}
