package netio

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/codec"
)

// takeAllFiles uses up this process's file descriptors until release is called.
func takeAllFiles(t *testing.T) (release func()) {
	t.Helper()
	t.Setenv("NO_TEST_BESIDE", "this one") // panics in a parallel test, which would find no descriptor either
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 1, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	done := false
	release = func() {
		if !done {
			done = true
			if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(release)
	return release
}

// TestFileNumbersThatRunOutForAMoment: neither side stops working, fills the log or keeps a CPU
// busy.
func TestFileNumbersThatRunOutForAMoment(t *testing.T) {
	log := newLogSink()
	cfg := plainConfig(1)
	cfg.Logger, cfg.HandshakeTimeout = log.logger(), waitTimeout
	a, b := start(t, cfg, newSink()), start(t, plainConfig(2), newSink())
	caller, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(caller)
	newConn := rawTCP(t, a.Addr())
	until(t, "a connection that has said nothing", func() bool {
		a.admission.mu.Lock()
		defer a.admission.mu.Unlock()
		return len(a.admission.active) == 1
	})

	release := takeAllFiles(t)
	began := time.Now()
	if err := unix.Connect(caller, &unix.SockaddrInet4{Port: a.listeners[0].Addr().(*net.TCPAddr).Port, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	a.SetPeers([]codec.Node{{ID: 2, Address: b.Addr()}})
	hello := helloFrom(3, 1, codec.LaneControl)
	write(t, newConn, codec.AppendHandshake(nil, &hello)) // the event loop needs another descriptor for it
	until(t, "attempts of all kinds", func() bool {
		by := a.Stats().By
		return by[AcceptFailed] >= 6 && int(by[DialFailed]) >= 3*streams
	})
	if least := 75 * time.Millisecond; time.Since(began) < least {
		t.Errorf("five pauses took less than %v", least)
	}
	release()

	waitAllUp(t, a, 2)
	if _, err := unix.Write(caller, codec.AppendHandshake(nil, &hello)); err != nil {
		t.Fatal(err)
	}
	answer := make([]byte, codec.HandshakeSizeMax)
	n, err := unix.Read(caller, answer)
	if err != nil {
		t.Fatal(err)
	}
	if h, _, err := codec.ReadHandshake(answer[:n]); err != nil || h.Status != codec.HandshakeAccepted {
		t.Errorf("a peer that dialed meanwhile got %v, %v", h.Status, err)
	}
	if n := log.count("level="); n != 1 || log.count("too many open files") != 1 {
		t.Errorf("%d lines, want one:\n%s", n, log.buf.String())
	}
}
