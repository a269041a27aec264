package result

import (
	"bytes"
	"encoding/csv"
	"strings"
	"testing"
)

// TestCSV pins the header, which spreadsheets and scripts depend on.
func TestCSV(t *testing.T) {
	others := 0.5
	full := Result{
		Profile: "quick", Round: 2, Key: Key{Target: "millrace", Clients: 64, Payload: 128, Store: "wal"}, Duration: 2, PutPerS: 1234.5,
		Latency: Latency{P99: 20500.25, Max: 30000}, Ratios: map[string]float64{"ceiling-disk": 0.5}, Safety: &Safety{OK: true},
		Disturbance: &Disturbance{Stolen: 0.01, Others: &others, RoundTrip: 12}, Machine: Machine{CPU: `a "b", c`},
	}
	var out bytes.Buffer
	if err := WriteCSV(&out, []Result{full, {Invalid: "no put"}}); err != nil {
		t.Fatal(err)
	}
	lines, err := csv.NewReader(&out).ReadAll()
	if err != nil || len(lines) != 3 {
		t.Fatalf("%d lines, %v", len(lines), err)
	}
	const header = "run,profile,target,round,started,version,commit,modified,library,nodes,groups,clients,inflight,batch,payload_bytes,rate_put_per_s,arrivals," +
		"store,wal_backend,net,processes,connect,read_ratio,read,event,duration_s,ops,errors,put_per_s," +
		"latency_mean_us,latency_p50_us,latency_p90_us,latency_p99_us,latency_p99_9_us,latency_p99_99_us,latency_max_us," +
		"read_per_s,read_latency_mean_us,read_latency_p50_us,read_latency_p90_us,read_latency_p99_us,read_latency_p99_9_us,read_latency_p99_99_us,read_latency_max_us," +
		"cpu_cores,max_rss_bytes,alloc_bytes_per_op,wal_bytes,wal_syncs_per_s,entries_per_frame,of_ceiling_handoff,of_ceiling_disk,of_ceiling_net," +
		"stolen_ratio,others_cores,round_trip_us,safe,invalid,interrupted,go,gogc_percent,gomaxprocs,os,arch,cpu,cores,memory_bytes,kernel,filesystem"
	if got := strings.Join(lines[0], ","); !strings.HasPrefix(got, header) {
		t.Errorf("header is %s\nwant, if need be with more behind it, %s", got, header)
	}
	for i, want := range []map[string]string{
		{"target": "millrace", "round": "2", "clients": "64", "put_per_s": "1234.5", "latency_p99_us": "20500.25", "of_ceiling_disk": "0.5", "of_ceiling_net": "",
			"read_per_s": "", "read_latency_p99_us": "", "others_cores": "0.5", "safe": "true", "cpu": `a "b", c`},
		{"put_per_s": "0", "latency_p99_us": "", "safe": "", "invalid": "no put", "stolen_ratio": ""},
	} {
		for c, name := range lines[0] {
			if w, ok := want[name]; ok && lines[i+1][c] != w {
				t.Errorf("line %d: %s is %q, want %q", i+1, name, lines[i+1][c], w)
			}
		}
	}
}

func TestCSVKeepsTheColumnsOfItsHeader(t *testing.T) {
	var out bytes.Buffer
	w := NewCSVWriter(&out, []Key{{Processes: true}})
	for _, r := range []Result{{LeaderCPU: 1}, {}} { // the second round lost its leader
		if err := w.Write([]Result{r}); err != nil {
			t.Fatal(err)
		}
	}
	if lines, err := csv.NewReader(&out).ReadAll(); err != nil || len(lines) != 3 {
		t.Errorf("%d lines, want 3: %v", len(lines), err)
	}
}
