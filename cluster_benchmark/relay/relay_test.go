package relay

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/loopback"
)

// dialThrough returns a connection through a relay. Its other end is an echo, unless nobody
// listens.
func dialThrough(t *testing.T, roundTrip time.Duration, listens bool) (*net.TCPConn, *Relay) {
	t.Helper()
	link := target.Link{Listen: loopback.Address(t), Address: loopback.Address(t)}
	if listens {
		listener, err := net.Listen("tcp", link.Listen)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = listener.Close() })
		go func() {
			if conn, err := listener.Accept(); err == nil {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}
		}()
	}
	r, err := Open(Config{Links: []target.Link{link}, RoundTrip: roundTrip})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	conn, err := net.Dial("tcp", link.Address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.(*net.TCPConn), r
}

func TestMain(m *testing.M) {
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent()) // gnet's worker pool starts with the program and stays
}

func TestNoEchoIsEarly(t *testing.T) {
	for _, roundTrip := range []time.Duration{200 * time.Microsecond, 20 * time.Millisecond} {
		conn, _ := dialThrough(t, roundTrip, true)
		for range 5 {
			sent := time.Now()
			if _, err := conn.Write([]byte{1}); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(sent); took < roundTrip {
				t.Errorf("an echo took %v, want at least %v", took, roundTrip)
			}
		}
	}
}

func TestMoreThanItHoldsArrivesInOrderBeforeTheEnd(t *testing.T) {
	conn, _ := dialThrough(t, 100*time.Millisecond, true)
	sent := make([]byte, heldBytesMax+readBytesMax+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		_, _ = conn.Write(sent) // a failure shows as a short echo
		_ = conn.CloseWrite()
	}()
	if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes came back, or others: %v", len(got), len(sent), err)
	}
}

func TestConnectionEndsWithoutNodeOrRelay(t *testing.T) {
	for _, listens := range []bool{false, true} {
		conn, r := dialThrough(t, time.Millisecond, listens)
		if listens {
			_ = r.Close()
		}
		if n, err := conn.Read(make([]byte, 1)); err == nil {
			t.Errorf("a node listens: %t; read %d bytes, want the end", listens, n)
		}
	}
}

// TestMeasureAndCorrect: a slow machine can only make the measured time longer.
func TestMeasureAndCorrect(t *testing.T) {
	const wanted = 20 * time.Millisecond
	link := target.Link{Listen: loopback.Address(t), Address: loopback.Address(t)}
	r, err := Open(Config{Links: []target.Link{link}, RoundTrip: wanted})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if added, err := Measure(link); err != nil || added < wanted/2 {
		t.Errorf("measured %v, %v; want about %v", added, err, wanted)
	}
	const us = time.Microsecond
	for _, c := range [][4]time.Duration{
		{1000 * us, 1000 * us, 1300 * us, 700 * us}, {100 * us, 100 * us, 350 * us, 0}, {100 * us, 0, 60 * us, 40 * us},
		{1000 * us, 1000 * us, time.Second, 500 * us},
	} {
		if got := Correct(c[0], c[1], c[2]); got != c[3] {
			t.Errorf("Correct(%v, %v, %v) is %v, want %v", c[0], c[1], c[2], got, c[3])
		}
	}
}

func TestShortDelayPassesBytesAndTheEnd(t *testing.T) {
	conn, _ := dialThrough(t, spinMax, true)
	if _, err := io.WriteString(conn, "echo"); err != nil {
		t.Fatal(err)
	}
	if err := conn.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if back, err := io.ReadAll(conn); string(back) != "echo" || err != nil {
		t.Errorf("got %q, %v", back, err)
	}
}
