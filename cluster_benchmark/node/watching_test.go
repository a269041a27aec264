package node

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// TestWatching: a node that is told where shows its metrics there and answers probes, until it is
// closed.
func TestWatching(t *testing.T) {
	t.Parallel()
	peers := loopback.Addresses(t, 1)[0]
	cfg := Config{Cluster: "watched", Node: 1, Peers: peers, Clients: "127.0.0.1:0", HTTP: "127.0.0.1:0", Store: setting.StoreMemory,
		Members: map[codec.NodeID]string{1: peers}, Stages: "off"}
	n, err := Open(cfg, result.Build{})
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	get := func(path string) (int, string) {
		r, err := client.Get("http://" + n.HTTP() + path)
		if err != nil {
			return 0, err.Error()
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		return r.StatusCode, string(body)
	}
	await(t, "readiness", func() bool { code, _ := get("/readyz"); return code == 200 })
	if code, body := get("/livez"); code != 200 {
		t.Errorf("livez: %d %s", code, body)
	}
	_, body := get("/metrics")
	for _, want := range []string{`millrace_node_running{cluster_id="watched",node_id="1"} 1`, "go_goroutines", `stage="quorum"} 0`} {
		if !strings.Contains(body, want) {
			t.Errorf("metrics without %s:\n%s", want, body)
		}
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	if code, body := get("/livez"); code != 0 {
		t.Errorf("after Close: %d %s", code, body)
	}
}
