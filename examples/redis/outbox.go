package main

import (
	"net"
	"sync"
)

// outbox sends answers while the client's next commands are read and executed. Most client libraries write a whole pipeline before they read
// the first answer: both sides would otherwise wait for each other for ever.
type outbox struct {
	net.Conn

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
	return o.Conn.Close()
}
