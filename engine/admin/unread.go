package admin

import (
	"io"
	"net/http"
	"time"
)

// earlyAnswer is an answer that may come before the end of the request's body.
//
// Closing a connection with unread bytes resets it. A client that is still sending, such as nginx,
// would then lose the answer, and could not tell a refusal from an unknown outcome.
type earlyAnswer struct {
	r       *http.Request
	control *http.ResponseController // nil if there is nothing to drain
	// clientWaits is set while the client waits for "100 Continue", which the first read sends.
	clientWaits bool
}

// answerEarly prepares such an answer, which must state its length.
func answerEarly(w http.ResponseWriter, r *http.Request) *earlyAnswer {
	a := &earlyAnswer{r: r, clientWaits: r.Header.Get("Expect") != ""}
	// HTTP/2 ends a single request without losing its answer.
	if r.ContentLength != 0 && r.ProtoMajor < 2 {
		// This tells a client that reads while it sends to leave out the rest.
		w.Header().Set("Connection", "close")
		a.control = http.NewResponseController(w)
		_ = a.control.EnableFullDuplex() // some wrappers hide this, and the deadlines
	}
	return a
}

// drain sends the answer, and reads the rest of the request.
func (a *earlyAnswer) drain() {
	if a.control == nil {
		return
	}
	// If a wrapper holds back the answer, both sides would wait for each other.
	if err := a.control.Flush(); err != nil && a.clientWaits {
		return
	}
	if isOperator(a.r) {
		_, _ = io.Copy(io.Discard, whileMoving{a.r.Body, a.control})
		return
	}
	// Without a credential, nobody keeps a connection for longer than the program allows.
	server, _ := a.r.Context().Value(http.ServerContextKey).(*http.Server)
	if server == nil || server.ReadTimeout <= 0 {
		_ = a.control.SetReadDeadline(time.Now().Add(stuckMax))
	}
	_, _ = io.Copy(io.Discard, a.r.Body)
}

// whileMoving reads a body of any length, and fails once nothing has arrived for stuckMax.
type whileMoving struct {
	body    io.Reader
	control *http.ResponseController
}

func (b whileMoving) Read(p []byte) (int, error) {
	_ = b.control.SetReadDeadline(time.Now().Add(stuckMax))
	return b.body.Read(p)
}
