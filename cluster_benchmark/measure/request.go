package measure

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/millrace/millrace/cluster_benchmark/profile"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// RequestSchema is the version of [Request]. While it is the same, fields are only added.
const RequestSchema = 2

// Request says what to measure.
type Request struct {
	Schema   int              `json:"schema"`
	Profile  string           `json:"profile"`
	Round    int              `json:"round"`
	Scenario setting.Scenario `json:"scenario"`
	Warmup   float64          `json:"warmup_s"`
	Duration float64          `json:"duration_s"`
	Dir      string           `json:"dir"`  // an empty directory that the target may use; who asks removes it
	GOGC     int              `json:"gogc"` // is set for the process that measures, and stays
	// Links has the addresses of the nodes if there is a delay or a process per node; see
	// [target.Site].
	Links []target.Link `json:"links,omitempty"`
	// AwakeProcess is the pid of the process that keeps the cores awake, 0 for none. Its processor
	// time is no disturbance.
	AwakeProcess int `json:"awake_process,omitempty"`
	// Intervals asks for a histogram of each interval of the series.
	Intervals bool `json:"interval_histograms,omitempty"`
	// Profiles are the new files for a CPU profile and an execution trace of the measured time, in
	// Go's formats.
	Profiles profile.Files `json:"profiles,omitzero"`
}

// Label names a measurement on the live line.
func (q *Request) Label() string {
	load := setting.Plural(q.Scenario.Clients, "client")
	if q.Scenario.Rate > 0 { // the number of clients says little then
		load = setting.Count(q.Scenario.Rate) + " put/s due"
	}
	return fmt.Sprintf("%s  %s  round %d", q.Scenario.Target, load, q.Round)
}

// key identifies the result. walBackend is another library's log; this engine's is in the scenario.
func (q *Request) key(walBackend string) result.Key {
	key := q.Scenario
	key.Profiling, key.NoStages = q.Profiles.Kinds(), false
	if key.Target != setting.Millrace {
		key.WALBackend = walBackend
	}
	return key
}

// readRequest reads one request. Every error is a [refusal].
func readRequest(r io.Reader) (Request, error) {
	var q Request
	d := json.NewDecoder(r)
	d.DisallowUnknownFields()
	if err := d.Decode(&q); err != nil {
		return q, requestf("%v", err)
	}
	if q.Schema != RequestSchema {
		return q, requestf("schema %d, want %d", q.Schema, RequestSchema)
	}
	return q, nil
}
