package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
)

// TestClusterIDOfAnyBytes: a collector can be registered for any cluster ID, and different clusters
// keep different labels.
func TestClusterIDOfAnyBytes(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewPedanticRegistry()
	want := map[string]string{"prod": "prod", "größe \ufffd": "größe \ufffd", "a\xff": `a\xff`, "a\xfe": `a\xfe`, "\xe2\x82": `\xe2\x82`}
	for id := range want {
		if err := registry.Register(NewCollector(&engine.Config{NodeID: 1, ClusterID: id})); err != nil {
			t.Errorf("cluster %q: %v", id, err)
		}
	}
	shown := values(gather(t, registry)["millrace_node_running"], "cluster_id")
	for id, label := range want {
		if _, ok := shown[label]; !ok {
			t.Errorf("cluster %q is not shown as %q: %v", id, label, shown)
		}
	}
	if len(shown) != len(want) {
		t.Errorf("%d clusters are shown, want %d", len(shown), len(want))
	}
}
