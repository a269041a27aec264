package main

import (
	"net"
	"sync"
	"time"
)

// outbox sends answers while the client's next commands are read and executed. Most client
// libraries write a whole pipeline before they read the first answer: both sides would otherwise
// wait for each other for ever.
type outbox struct {
	net.Conn
	lingerMax time.Duration // how long Close may wait for the client to stop sending

	mu      sync.Mutex // the connection's goroutine writes, and another one sends
	changed sync.Cond
	unsent  []byte
	sending bool
	err     error // of sending
}

func newOutbox(conn net.Conn) *outbox {
	o := &outbox{Conn: conn}
	o.changed.L = &o.mu
	return o
}

// Write waits only while more than [readAnswersMax] bytes are unsent.
func (o *outbox) Write(answers []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.unsent) > readAnswersMax && o.err == nil {
		o.changed.Wait()
	}
	if o.err != nil || len(answers) == 0 {
		return 0, o.err
	}
	o.unsent = append(o.unsent, answers...)
	if !o.sending {
		o.sending = true
		// Goroutine: sends the queued answers; ends when none is left, or with the connection.
		go o.send()
	}
	return len(answers), nil
}

func (o *outbox) send() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.unsent) > 0 && o.err == nil {
		answers := o.unsent
		o.unsent = nil
		o.mu.Unlock()
		_, err := o.Conn.Write(answers)
		o.mu.Lock()
		o.err = err
		o.changed.Signal()
	}
	o.sending = false
	o.changed.Signal()
}

// Close closes the connection after the last answer.
func (o *outbox) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.sending {
		o.changed.Wait()
	}
	o.linger()
	return o.Conn.Close()
}

// lingerQuiet is the silence after which a client is assumed to have stopped sending.
const lingerQuiet = 500 * time.Millisecond

// linger signals the end of the answers, and discards the client's further commands. Closing a
// socket with unread input resets it, which loses the answers that are still on their way.
func (o *outbox) linger() {
	conn, ok := o.Conn.(*net.TCPConn)
	if !ok || o.err != nil || conn.CloseWrite() != nil {
		return
	}
	discarded := make([]byte, 4<<10)
	for end := time.Now().Add(o.lingerMax); time.Now().Before(end); {
		_ = conn.SetReadDeadline(time.Now().Add(lingerQuiet))
		if _, err := conn.Read(discarded); err != nil {
			return
		}
	}
}
