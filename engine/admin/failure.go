package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/millrace/millrace/engine"
)

// Failure is the response to a request that failed or is not complete.
type Failure struct {
	// Text says what is wrong.
	Text string `json:"error"`
	// Class says what to do, as [engine.Class] does: refused (correct the request), leader (ask the
	// leader), retry, changed or context (repeat the request), unknown (the same: it may have taken
	// effect, and may be repeated), broken or stopped (repair the node, or use another).
	Class string `json:"class"`
}

// Error returns the text.
func (f *Failure) Error() string { return f.Text }

// classifiedError is an error of this package.
type classifiedError struct {
	text  string
	class engine.Class
}

func (e *classifiedError) Error() string { return e.text }

// refusedf returns an error for a request that can't be done as it is.
func refusedf(format string, args ...any) error {
	return &classifiedError{fmt.Sprintf(format, args...), engine.ClassRefused}
}

// refuse writes an error.
func refuse(w http.ResponseWriter, err error) {
	class := engine.ClassOf(err)
	if own, ok := errors.AsType[*classifiedError](err); ok {
		class = own.class
	}
	refuseAs(w, class, err)
}

// refuseAs writes an error of a given class.
func refuseAs(w http.ResponseWriter, class engine.Class, err error) {
	writeFailure(w, statusOf(class), &Failure{Text: textOf(err), Class: class.String()})
}

func writeFailure(w http.ResponseWriter, code int, f *Failure) {
	w.Header().Del("Content-Type") // of the answer that was planned
	writeJSON(w, code, f)
}

// textOf returns the text of an error without the expiry of this package's own time limit, which
// explains nothing.
func textOf(err error) string {
	return strings.ReplaceAll(err.Error(), ": "+context.DeadlineExceeded.Error(), "")
}

func statusOf(class engine.Class) int {
	switch class {
	case engine.ClassRefused:
		return http.StatusBadRequest
	case engine.ClassChanged:
		return http.StatusConflict
	case engine.ClassUnknown:
		return http.StatusGatewayTimeout
	case engine.ClassRetry, engine.ClassLeader, engine.ClassContext, engine.ClassStopped:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// writeJSON writes values, each on a line. It states the length of the answer, so that a client
// notices missing lines, and has the whole answer before the handler returns. Otherwise a client
// that waits for "100 Continue" would wait for the end of the answer, while [earlyAnswer.drain] waits
// for the body that this client never sends.
func writeJSON[T any](w http.ResponseWriter, code int, values ...T) {
	var body bytes.Buffer
	out := json.NewEncoder(&body)
	out.SetEscapeHTML(false)
	for i := range values {
		_ = out.Encode(&values[i]) // this package's types have no value that JSON lacks
	}
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", "application/json")
	}
	w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	w.WriteHeader(code)
	_, _ = body.WriteTo(w) // the client may be gone
}

// bodyBytesMax limits a request in JSON.
const bodyBytesMax = 64 << 10

// readBody reads a request in JSON.
func readBody(r *http.Request, to any) error {
	in := json.NewDecoder(http.MaxBytesReader(nil, r.Body, bodyBytesMax))
	in.DisallowUnknownFields()
	if err := in.Decode(to); err != nil {
		return refusedf("the request can't be read: %v", err)
	}
	return nil
}
