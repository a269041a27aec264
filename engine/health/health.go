package health

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/pipeline"
)

// answerTimeout is a little less than a second, after which a probe would give up without the
// reason.
const answerTimeout = 900 * time.Millisecond

// Ready returns a handler that answers 200 if the node can serve clients, else 503 with the reason.
func Ready(node *engine.Raft) http.Handler { return handler(node.Ready) }

// Alive returns a handler that answers 200 while the node runs, and 503 with the reason if it has
// stopped or doesn't answer.
func Alive(node *engine.Raft) http.Handler { return handler(node.Alive) }

// HostReady returns a handler that answers 200 if the host can serve clients, and the next one may
// be restarted, else 503 with the reason; see [engine.Host.Ready].
func HostReady(host *engine.Host) http.Handler { return handler(host.Ready) }

// HostAlive returns a handler that answers 200 while the host runs, and 503 with the reason if it
// has stopped or doesn't answer.
func HostAlive(host *engine.Host) http.Handler { return handler(host.Alive) }

func handler(check func(context.Context) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
		defer cancel()
		if err := check(ctx); err != nil {
			http.Error(w, pipeline.PublicText(err), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, "ok\n") // the client may be gone
	})
}
