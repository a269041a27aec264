package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/eventlog"
)

const (
	requestTimeout = 10 * time.Second
	bodyBytesMax   = 1 << 20
)

// server is a node with its HTTP API.
type server struct {
	node   *engine.Raft
	events eventlog.Log
}

// handler returns the API. The streams of consumers end when the context does.
func (s *server) handler(streams context.Context) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /events", s.handleAppend)
	mux.HandleFunc("GET /events", endWith(streams, s.handleFollow))
	mux.HandleFunc("PUT /retention", s.handleRetain)
	return mux
}

// endWith returns a handler that ends its stream when streams ends.
func endWith(streams context.Context, stream http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		interrupted := make(chan struct{})
		// Goroutine: interrupts the stream; awaited below, since w is invalid afterwards.
		unregister := context.AfterFunc(streams, func() {
			defer close(interrupted)
			cancel()
			// A consumer that doesn't read blocks the stream in Write, which ignores ctx.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(stopGrace / 4))
		})
		stream(w, r.WithContext(ctx))
		if !unregister() {
			<-interrupted
		}
	}
}

func (s *server) handleAppend(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyBytesMax))
	if err != nil || !utf8.Valid(data) { // consumers receive it as a JSON string
		http.Error(w, "want up to 1 MiB of UTF-8 text", http.StatusBadRequest)
		return
	}
	s.write(w, r, eventlog.Append(nil, data))
}

func (s *server) handleRetain(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyBytesMax))
	retention, invalid := time.ParseDuration(string(text))
	if err != nil || invalid != nil || retention < 0 {
		http.Error(w, "want a duration such as 24h, or 0 to keep events forever", http.StatusBadRequest)
		return
	}
	s.write(w, r, eventlog.Retain(retention))
}

// write proposes a command through any node, and responds with its result.
func (s *server) write(w http.ResponseWriter, r *http.Request, command []byte) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	result, err := s.node.Submit(ctx, engine.Proposal{Data: command, Forward: true})
	switch {
	case err == nil:
		fmt.Fprintf(w, "%s\n", result.Data)
	case engine.FateOf(err) == engine.FateNotDone:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default: // a retry may append the event twice
		http.Error(w, err.Error(), http.StatusGatewayTimeout)
	}
}

// line is a line of the response to a consumer.
type line struct {
	Number uint64    `json:"number"`
	Time   time.Time `json:"time"`
	Data   string    `json:"data"`
}

// handleFollow streams events, one JSON object a line, until the client leaves.
func (s *server) handleFollow(w http.ResponseWriter, r *http.Request) {
	from, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("from"), "0"), 10, 64)
	if err != nil {
		http.Error(w, "from: want the number of an event", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	encoder, begun := json.NewEncoder(w), false
	err = s.events.Follow(r.Context(), from, func(events []eventlog.Event) error {
		begun = true
		for _, e := range events {
			if err := encoder.Encode(line{e.Number, e.Time, string(e.Data)}); err != nil {
				return err
			}
		}
		return http.NewResponseController(w).Flush()
	})
	var expired *eventlog.ExpiredError
	switch {
	case begun: // the stream just ends; the consumer's next request is told why
	case errors.As(err, &expired):
		http.Error(w, err.Error(), http.StatusGone)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
