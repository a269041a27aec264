// Linked uses the packages that a server embeds, for TestUnusedMethodsAreDropped. Without
// arguments, it only prints why the engine refuses its state machine.
package main

import (
	"fmt"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/health"
	"github.com/millrace/millrace/engine/metrics"
)

// machine nearly implements engine.OnDisk. Only reflection can reach Applied and Sync.
type machine struct{}

func (machine) Apply([]engine.Entry, []engine.Result) error { return nil }
func (*machine) Applied() (engine.LogID, error)             { return engine.LogID{}, nil }
func (machine) Sync(complex64) engine.LogID                 { return engine.LogID{} }
func (machine) Unused()                                     { fmt.Println("the body of an unused method") }

func main() {
	_, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Dir: "data", Listen: "127.0.0.1:0"}, machine{})
	fmt.Println(err)

	if len(os.Args) > 1 { // never true, but the linker can't know that
		fmt.Println([]any{engine.OpenHost, (*engine.Host).Open, engine.Import, engine.ImportState,
			admin.New, admin.NewHost, admin.TLS,
			health.Alive, health.Ready, health.HostAlive, health.HostReady,
			metrics.NewCollector(nil), metrics.NewHostCollector(nil, 0), prometheus.Register, promhttp.Handler})
	}
}
