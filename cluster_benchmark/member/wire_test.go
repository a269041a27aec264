package member

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
)

// Requests of the tests.
const (
	echo Kind = iota + 1
	silence
	hangUp
	long
	fail
)

var errRefused = &engine.NotLeaderError{Leader: engine.Node{ID: 3}}

// serve starts a server that does what a request's kind says, and returns its address.
func serve(t *testing.T, loops int) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{}) // the node answers what it has accepted, and then the server closes
	s := &Server{Listener: l, Take: func(g *Guest, m Message) error {
		body, number := bytes.Clone(m.Body), m.Number
		switch m.Kind {
		case silence:
			g.Go(func(ctx context.Context) {
				select {
				case <-ctx.Done():
				case <-over:
				}
				g.Answer(number, nil, context.Canceled, 0)
			})
		case long:
			g.Answer(number, bytes.Repeat(body, pieceBytesMax), nil, 0)
		case fail:
			g.Answer(number, nil, errRefused, 3)
		case echo:
			g.Go(func(context.Context) { g.Answer(number, body, nil, 0) })
		default:
			return errors.New("no such request")
		}
		return nil
	}}
	if err := s.StartLoops(loops); err != nil {
		t.Fatal(err)
	}
	s.Serve()
	t.Cleanup(func() {
		close(over)
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// eachFrontEnd runs a test with goroutines for each connection, and with event loops.
func eachFrontEnd(t *testing.T, test func(t *testing.T, loops int)) {
	t.Run("goroutines", func(t *testing.T) { test(t, 0) })
	t.Run("gnet", func(t *testing.T) { test(t, 2) })
}

func connect(t *testing.T, address string) *Client {
	t.Helper()
	c, err := Dial(t.Context(), address, Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestCalls: calls on one connection don't wait for each other, and each gets its own answer.
func TestCalls(t *testing.T) { eachFrontEnd(t, testCalls) }

func testCalls(t *testing.T, loops int) {
	c := connect(t, serve(t, loops))
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	all.Go(func() {
		if _, err := c.Call(ctx, silence, nil, true); engine.FateOf(err) != engine.FateUnknown || !errors.Is(err, context.Canceled) {
			t.Errorf("a change without an answer: %v", err)
		}
	})
	var calls sync.WaitGroup
	for i := range 200 {
		calls.Go(func() {
			text := strings.Repeat(fmt.Sprint(i, " "), i)
			if got, err := c.Call(t.Context(), echo, []byte(text), false); err != nil || string(got) != text {
				t.Errorf("call %d: %q, %v", i, got, err)
			}
		})
	}
	calls.Wait()
	if got, err := c.Call(t.Context(), long, []byte("abc"), false); err != nil || string(got) != strings.Repeat("abc", pieceBytesMax) {
		t.Errorf("a result in pieces: %d bytes, %v", len(got), err)
	}
	var told *Error
	if _, err := c.Call(t.Context(), fail, nil, true); !errors.As(err, &told) || told.Leader != 3 || engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("a refused change: %v", err)
	}
	cancel()
	all.Wait()
	if _, err := c.Call(ctx, echo, nil, true); engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("begun too late: %v", err)
	}
}

// TestBrokenConnection: changes under way have an unknown outcome, reads and later calls none.
func TestBrokenConnection(t *testing.T) { eachFrontEnd(t, testBrokenConnection) }

func testBrokenConnection(t *testing.T, loops int) {
	address := serve(t, loops)
	for changes, want := range map[bool]engine.Fate{true: engine.FateUnknown, false: engine.FateNotDone} {
		c := connect(t, address)
		if _, err := c.Call(t.Context(), hangUp, nil, changes); engine.FateOf(err) != want || !errors.As(err, new(*ConnectionError)) {
			t.Errorf("changes %v: %v, %v", changes, err, engine.FateOf(err))
		}
		c.Close()
		if _, err := c.Call(t.Context(), echo, nil, true); engine.FateOf(err) != engine.FateNotDone || !errors.As(err, new(*ConnectionError)) {
			t.Errorf("after that: %v, %v", err, engine.FateOf(err))
		}
	}
}

// TestFill: what fill adds is sent with everything else, as soon as ready has a value.
func TestFill(t *testing.T) {
	answered := make(chan string, 1)
	ready, on := make(chan struct{}, 1), make(chan *Client, 1)
	c, err := Dial(t.Context(), serve(t, 0), Options{Ready: ready, Fill: func() {
		select {
		case c := <-on:
			if _, err := c.Send(echo, []byte("filled"), func(m Message, _ error) { answered <- string(m.Body) }); err != nil {
				t.Error(err)
			}
		default:
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	on <- c
	ready <- struct{}{}
	if got := <-answered; got != "filled" {
		t.Errorf("%q", got)
	}
}

// TestDial: dialing fails if the server does not answer, or speaks another version.
func TestDial(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := Dial(ctx, l.Addr().String(), Options{}); !errors.Is(err, context.DeadlineExceeded) || engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("nobody accepts: %v", err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for { // the first one may have left
			conn, err := l.Accept()
			if err != nil {
				return
			}
			conn.Write([]byte{protocolVersion + 1})
			io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	if _, err := Dial(t.Context(), l.Addr().String(), Options{}); !errors.Is(err, codec.ErrVersion) || !strings.Contains(err.Error(), "want the same build on all machines") {
		t.Errorf("another version: %v", err)
	}
	l.Close()
	<-ended
}

// TestBadBytes: a client that sends a malformed message loses its connection, and no other does.
func TestBadBytes(t *testing.T) { eachFrontEnd(t, testBadBytes) }

func testBadBytes(t *testing.T, loops int) {
	address := serve(t, loops)
	other := connect(t, address)
	for name, bad := range map[string][]byte{
		"a browser":    []byte("GET / HTTP/1.1\r\n\r\n"),
		"too long":     {protocolVersion, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		"too short":    {protocolVersion, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		"not expected": Message{Number: 1, Kind: hangUp}.Append([]byte{protocolVersion}),
	} {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(bad); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got, _ := io.ReadAll(conn); len(got) > 1 { // it ends, whether by a reset or not
			t.Errorf("%s: answered with %x", name, got)
		}
		conn.Close()
		if _, err := other.Call(t.Context(), echo, nil, false); err != nil {
			t.Fatalf("after %s: %v", name, err)
		}
	}
}

// TestErrorsKeepTheirMeaning: class and outcome are the same at both ends.
func TestErrorsKeepTheirMeaning(t *testing.T) {
	for _, err := range []error{
		&engine.UnknownError{Cause: io.EOF}, &engine.OpenCommandError{Cause: engine.ErrBusy}, &engine.SessionExpiredError{Session: 3}, &engine.SessionAnsweredError{},
		&engine.AppliedError{}, engine.ErrBusy, engine.ErrChangeInProgress, &engine.QuorumError{Cause: io.EOF}, &engine.LagError{Cause: io.EOF},
		&engine.NotLeaderError{Leader: engine.Node{ID: 3}}, engine.ErrTransferInProgress, &engine.LeadershipError{}, engine.ErrPurged,
		&engine.ContextError{Err: context.Canceled}, context.DeadlineExceeded, engine.ErrMembership, engine.ErrNotMember, engine.ErrInitialized, engine.ErrLeaseReadsOff,
		&engine.StateMachineError{Cause: io.EOF}, codec.ErrVersion, wal.ErrPoisoned, engine.ErrStopped, &engine.RemovedError{}, io.EOF,
	} {
		wrapped := fmt.Errorf("node 1: %w", err)
		got := readFailure("there", appendFailure(nil, wrapped, 3))
		if engine.ClassOf(got) != engine.ClassOf(err) || engine.FateOf(got) != engine.FateOf(err) {
			t.Errorf("%v: %v and %v, want %v and %v", err, engine.ClassOf(got), engine.FateOf(got), engine.ClassOf(err), engine.FateOf(err))
		}
		var e *Error
		if !errors.As(got, &e) || e.Leader != 3 || e.Text != wrapped.Error() {
			t.Errorf("%#v", got)
		}
		for _, apart := range []error{engine.ErrInitialized, engine.ErrStopped, engine.ErrNotMember} {
			if engine.ClassOf(err) == engine.ClassRefused && errors.Is(got, apart) != errors.Is(err, apart) {
				t.Errorf("%v is taken for %v", err, apart)
			}
		}
		if errors.As(got, new(*engine.SessionExpiredError)) != errors.As(err, new(*engine.SessionExpiredError)) {
			t.Errorf("%v: a session that is gone is not told from others", err)
		}
	}
	if err := readFailure("there", []byte{250, 0, 0, 0, 0, 0, 0, 0, 0}); !errors.Is(err, codec.ErrCorrupt) || engine.FateOf(err) != engine.FateUnknown {
		t.Errorf("an error that there is not: %v", err)
	}
}

// TestIdleClientsGiveWay: a full server disconnects idle clients, but not active ones.
func TestIdleClientsGiveWay(t *testing.T) { eachFrontEnd(t, testIdleClientsGiveWay) }

func testIdleClientsGiveWay(t *testing.T, loops int) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var user atomic.Pointer[Guest]
	s := &Server{Listener: l, places: 2, Uses: func(g *Guest) bool { return g == user.Load() }, Take: func(g *Guest, m Message) error {
		user.CompareAndSwap(nil, g)
		g.Go(func(context.Context) { g.Answer(m.Number, nil, nil, 0) })
		return nil
	}}
	if err := s.StartLoops(loops); err != nil {
		t.Fatal(err)
	}
	s.Serve()
	defer s.Close()
	first := connect(t, l.Addr().String())
	for range 5 {
		if _, err := first.Call(t.Context(), echo, nil, false); err != nil {
			t.Fatalf("the client that uses the node: %v", err)
		}
		if _, err := connect(t, l.Addr().String()).Call(t.Context(), echo, nil, false); err != nil {
			t.Errorf("a client after idle ones: %v", err)
		}
	}
}

// TestRequestsInPieces: a request may arrive a byte at a time, and be larger than any buffer.
func TestRequestsInPieces(t *testing.T) { eachFrontEnd(t, testRequestsInPieces) }

func testRequestsInPieces(t *testing.T, loops int) {
	conn, err := net.Dial("tcp", serve(t, loops))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := greet(conn); err != nil {
		t.Fatal(err)
	}
	answers := NewReader(conn)
	for i, c := range []struct{ size, piece int }{{0, 1}, {100, 1}, {100, 200}, {900_000, 70_001}} {
		body := bytes.Repeat([]byte{'a', 'b', byte(i)}, c.size/3)
		request := Message{Number: 7, Kind: echo, Body: body}
		for piece := range slices.Chunk(request.Append(request.Append(nil)), c.piece) {
			if _, err := conn.Write(piece); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if m, err := answers.Next(); err != nil || m.Number != 7 || !bytes.Equal(m.Body, body) {
				t.Fatalf("%+v: an answer of %d bytes to request %d, %v", c, len(m.Body), m.Number, err)
			}
		}
	}
}

// TestTooManyCallsOnALoop: a client with too many calls is disconnected, and does not hold up the
// others.
func TestTooManyCallsOnALoop(t *testing.T) {
	address := serve(t, 1)
	greedy, other := connect(t, address), connect(t, address)
	for range callsMax + 1 {
		if _, err := greedy.Send(silence, nil, func(Message, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	<-greedy.done
	if _, err := other.Call(t.Context(), echo, nil, false); err != nil {
		t.Error(err)
	}
}

// TestCloseAnswersFirst: a server that closes still sends the answers to the requests that it has
// taken.
func TestCloseAnswersFirst(t *testing.T) { eachFrontEnd(t, testCloseAnswersFirst) }

func testCloseAnswersFirst(t *testing.T, loops int) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	taken, late := make(chan struct{}), make([]byte, 16<<20) // more than a socket takes at once
	s := &Server{Listener: l, Take: func(g *Guest, m Message) error {
		g.Go(func(context.Context) {
			close(taken)
			<-g.dismissed.Done()
			g.Answer(m.Number, late, nil, 0)
		})
		return nil
	}}
	if err := s.StartLoops(loops); err != nil {
		t.Fatal(err)
	}
	s.Serve()
	closed := make(chan error)
	go func() {
		<-taken
		closed <- s.Close()
	}()
	if got, err := connect(t, l.Addr().String()).Call(t.Context(), echo, nil, true); err != nil || len(got) != len(late) {
		t.Errorf("%d of %d bytes, %v", len(got), len(late), err)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
