package result

import (
	"cmp"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// derived has the figures that are calculated from several fields, by the names under which text
// formats and tables know them.
var derived = map[string]func(*Result) float64{
	"cpu_cores":           func(r *Result) float64 { return ratio(r.CPU, r.counted()) },
	"cpu_us_per_put":      func(r *Result) float64 { return r.microsPerPut(r.CPU) },
	"ns_per_put":          func(r *Result) float64 { return ratio(1e9, r.PutPerS) },
	"wal_syncs_per_s":     func(r *Result) float64 { return ratio(float64(r.WALSyncs), r.counted()) }, // of all nodes together
	"loop_rounds_per_put": func(r *Result) float64 { return ratio(ratio(float64(r.LoopRounds), r.counted()), r.PutPerS) },
	"loop_wakes_per_put":  func(r *Result) float64 { return ratio(ratio(float64(r.LoopWakes), r.counted()), r.PutPerS) },
	"recovery_us":         (*Result).recoveryMicros,
	"failed_share":        func(r *Result) float64 { return r.failedShare("") },
	"reads.failed_share":  func(r *Result) float64 { return r.failedShare("reads.") },
	"answered_ratio":      (*Result).answered,
	"offered_per_s":       perSecond(func(o *Overload) uint64 { return o.Offered }),
	"refused_per_s":       perSecond(func(o *Overload) uint64 { return o.Refused }),
	"late_per_s":          perSecond(func(o *Overload) uint64 { return o.Late }),
	"applied_per_s":       perSecond(func(o *Overload) uint64 { return o.Applied }),

	"floor_ratio_p50": func(r *Result) float64 { return ratio(r.Latency.P50, r.Floor) },
	"floor_ratio_p99": func(r *Result) float64 { return ratio(r.Latency.P99, r.Floor) },

	"leader_cpu_us_per_put":   func(r *Result) float64 { return r.microsPerPut(r.LeaderCPU) },
	"follower_cpu_us_per_put": func(r *Result) float64 { return r.microsPerPut(r.FollowerCPU) },
}

// microsPerPut divides seconds that were spent between the readings by the writes in that time.
func (r *Result) microsPerPut(seconds float64) float64 {
	return ratio(1e6*ratio(seconds, r.counted()), r.PutPerS)
}

// failedShare returns the part of the writes, or with the prefix "reads." of the reads, that ended
// with an error.
func (r *Result) failedShare(prefix string) float64 {
	ops, errors := r.Ops, r.Errors
	if prefix != "" {
		reads := cmp.Or(r.Reads, &Reads{})
		ops, errors = reads.Ops, reads.Errors
	}
	return ratio(float64(errors), float64(ops+errors))
}

// Value returns a figure by its name in the line, as "latency_us.p99", or in derived; 0 where there
// is none.
func (r *Result) Value(name string) float64 {
	if of, ok := derived[name]; ok {
		return of(r)
	}
	v, _ := r.field(name)
	if !v.IsValid() {
		return 0
	}
	return v.Convert(reflect.TypeFor[float64]()).Float()
}

// field returns a field by its name in the line, and whether the line leaves it out when it is
// empty. It is invalid where the line has no such field.
func (r *Result) field(name string) (v reflect.Value, omitted bool) {
	v = reflect.ValueOf(r).Elem()
	for word := range strings.SplitSeq(name, ".") {
		if v.Kind() == reflect.Map {
			v = v.MapIndex(reflect.ValueOf(word))
		} else {
			v, omitted = named(v, word)
		}
		if v.Kind() == reflect.Pointer {
			v = v.Elem()
		}
		if !v.IsValid() {
			return v, omitted
		}
	}
	return v, omitted
}

// optional has the prefixes of the derived figures for which 0 means that they were not measured.
var optional = []string{"loop_", "leader_", "follower_", "floor_"}

// text returns a value for text formats. It is "" where the line has no such field, for a number
// that the line leaves out when it is 0, and for latencies where nothing was answered.
func (r *Result) text(name string) string {
	if _, ok := derived[name]; ok {
		if v := r.Value(name); v != 0 || !slices.ContainsFunc(optional, func(p string) bool { return strings.HasPrefix(name, p) }) {
			return number(v)
		}
		return ""
	}
	if name == "modified" {
		return r.Modified()
	}
	v, omitted := r.field(name)
	if !v.IsValid() {
		return ""
	}
	prefix, _, isLatency := strings.Cut(name, "latency_us.")
	unanswered := isLatency && r.Value(prefix+"latency_us.max") == 0
	leftOut := omitted && v.IsZero() && !v.CanFloat() && v.Kind() != reflect.Bool
	if unanswered || leftOut {
		return ""
	}
	switch value := v.Interface().(type) {
	case time.Time:
		return value.UTC().Format(time.RFC3339)
	case setting.Seconds:
		return number(time.Duration(value).Seconds())
	case float64:
		return number(value)
	}
	return setting.Plain(fmt.Sprint(v.Interface()))
}

// fields has the fields of each type of struct by their names in JSON.
var fields sync.Map

// named returns the field of a struct with a name in JSON, and whether it is omitted when it is
// empty.
func named(v reflect.Value, name string) (field reflect.Value, omitted bool) {
	known, ok := fields.Load(v.Type())
	if !ok {
		all := map[string]reflect.StructField{}
		for _, f := range reflect.VisibleFields(v.Type()) {
			is, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			all[is] = f
		}
		known, _ = fields.LoadOrStore(v.Type(), all)
	}
	f, ok := known.(map[string]reflect.StructField)[name]
	if !ok {
		panic("BUG: a line has no field " + name)
	}
	return v.FieldByIndex(f.Index), strings.Contains(f.Tag.Get("json"), ",omitempty")
}

func number(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// Condition is a setting or fact about a measurement, for text formats. Name is its field name in
// the result line.
type Condition struct{ Name, Value string }

// known returns the fields with these names, without empty and unknown ones, on one line each.
func (r *Result) known(names string) (list []Condition) {
	for name := range strings.FieldsSeq(names) {
		value := strings.Join(strings.Fields(r.text(name)), " ")
		if name == "commit" && r.Modified() == "true" {
			value += ", modified"
		}
		if value != "" && value != "false" && (value != "0" || name == "payload_bytes" || name == "warmup_s") { // older results have 0 for unknown values
			list = append(list, Condition{name[strings.LastIndex(name, ".")+1:], value})
		}
	}
	return list
}

// Names of the fields that describe a scenario, and a build.
const (
	scenarioFields = `target nodes groups clients inflight batch payload_bytes rate arrivals store wal_backend net processes connect read_ratio read event
		gomaxprocs_set profiling capacity deadline_s attempts delay_s connections embedded callbacks front_end wal_writes compute_s awake write_at sync_time_s hosts
		content compression sessions gogc_set calls_max keys workload workload_mean_bytes`
	buildFields = " version commit go gogc gomaxprocs wal_prepared_bytes snapshot_interval_bytes library configuration workload_version"
)

// Conditions returns target, settings, build, machine and time, omitting empty or unknown values.
func (r *Result) Conditions() []Condition {
	return r.known("profile " + scenarioFields + " round warmup_s duration_s" + buildFields +
		" machine.os machine.arch machine.cpu machine.cores machine.cpu_limit machine.memory_bytes machine.kernel machine.filesystem started")
}

// columns of CSV are fields of the line and derived figures, with another name before a "=" where
// the unit or more would be missing. New columns go at the end: spreadsheets find columns by
// position.
var columns = strings.Fields(`run profile target round started version commit modified library nodes groups clients inflight batch payload_bytes
	rate_put_per_s=rate arrivals store wal_backend net processes connect read_ratio read event duration_s ops errors put_per_s
	latency_mean_us=latency_us.mean latency_p50_us=latency_us.p50 latency_p90_us=latency_us.p90 latency_p99_us=latency_us.p99
	latency_p99_9_us=latency_us.p99_9 latency_p99_99_us=latency_us.p99_99 latency_max_us=latency_us.max
	read_per_s=reads.per_s read_latency_mean_us=reads.latency_us.mean read_latency_p50_us=reads.latency_us.p50 read_latency_p90_us=reads.latency_us.p90
	read_latency_p99_us=reads.latency_us.p99 read_latency_p99_9_us=reads.latency_us.p99_9 read_latency_p99_99_us=reads.latency_us.p99_99
	read_latency_max_us=reads.latency_us.max
	cpu_cores max_rss_bytes alloc_bytes_per_op wal_bytes wal_syncs_per_s entries_per_frame
	of_ceiling_handoff=ceiling_ratio.ceiling-handoff of_ceiling_disk=ceiling_ratio.ceiling-disk of_ceiling_net=ceiling_ratio.ceiling-net
	stolen_ratio=disturbance.stolen others_cores=disturbance.others_cores round_trip_us=disturbance.round_trip_us
	safe=safety.ok invalid interrupted go gogc_percent=gogc gomaxprocs
	os=machine.os arch=machine.arch cpu=machine.cpu cores=machine.cores memory_bytes=machine.memory_bytes kernel=machine.kernel filesystem=machine.filesystem
	of_ceiling_wake=ceiling_ratio.ceiling-wake gomaxprocs_set profiling loop_rounds_per_put loop_wakes_per_put wal_prepared_bytes snapshot_interval_bytes`)

// overloadColumns follow if a result has a capacity, a deadline or a stall. The recovery is +Inf if
// there was none after a stall.
var overloadColumns = strings.Fields(`capacity_put_per_s=capacity deadline_s attempts offered_per_s refused_per_s late_per_s applied_per_s recovery_us`)

// deploymentColumns follow these if a result has a delay, several connections, embedded clients,
// callbacks, event loops or a way of writing.
var deploymentColumns = strings.Fields(`delay_s connections embedded relay_cores callbacks front_end relay_round_trip_us wal_writes`)

// processorColumns follow these if a result has goroutines that compute, the processor time of its
// leader, or cores that were kept awake.
var processorColumns = strings.Fields(`compute_s leader_cpu_us_per_put follower_cpu_us_per_put awake`)

// forwardColumns follow these if a result has writes at a follower or at any node.
var forwardColumns = []string{"write_at"}

// diskColumns follow these if a result has simulated disks.
var diskColumns = strings.Fields(`sync_time_s simulated_sync_us simulated_disk_cores`)

// hostColumns follow these if a result is from hosts.
var hostColumns = strings.Fields(`hosts leader last_leader floor_us floor_ratio_p50 floor_ratio_p99`)

// compressionColumns follow these if a result has compression or JSON payloads.
var compressionColumns = strings.Fields(`content compression disk_bytes_per_put wire_bytes_per_put`)

// serviceColumns follow these if a result has sessions, or a GOGC of its own.
var serviceColumns = strings.Fields(`sessions gogc_set`)

// callsColumns follow the name of the row if a result has a limit on calls.
var callsColumns = []string{"calls_max"}

// stateColumns follow those if a state machine has a map.
var stateColumns = []string{"keys"}

// workloadColumns follow those if a result has a user's workload.
var workloadColumns = strings.Fields(`workload workload_mean_bytes workload_version`)

// optionalColumns has the sets of columns in their order, each with the results that need it.
var optionalColumns = []struct {
	names    []string
	neededBy func(Result) bool
}{
	{overloadColumns, func(r Result) bool { return r.Throttled() || r.Deadline > 0 }},
	{deploymentColumns, func(r Result) bool {
		return r.Delay > 0 || r.Connections > 0 || r.Embedded || r.Callbacks || r.FrontEnd != "" || r.WALWrites != ""
	}},
	{processorColumns, func(r Result) bool { return r.Compute > 0 || r.LeaderCPU > 0 || r.Awake }},
	{forwardColumns, func(r Result) bool { return r.WriteAt != "" }},
	{diskColumns, func(r Result) bool { return r.SyncTime > 0 }},
	{hostColumns, func(r Result) bool { return r.Hosts }},
	{compressionColumns, func(r Result) bool { return r.AboutBytes() }},
	{serviceColumns, func(r Result) bool { return r.Sessions || r.GCPercent != 0 }},
	{[]string{"row"}, func(r Result) bool { return r.Row != "" }},
	{callsColumns, func(r Result) bool { return r.CallsMax > 0 }},
	{stateColumns, func(r Result) bool { return r.Keys > 0 }},
	{workloadColumns, func(r Result) bool { return r.Workload != "" }},
	{[]string{"side"}, func(r Result) bool { return r.Side != "" }},
}

// columnsFor returns all columns up to the last that a result needs, so that each keeps its
// position.
func columnsFor(results []Result) []string {
	all, needed := slices.Clone(columns), len(columns)
	for _, set := range optionalColumns {
		all = append(all, set.names...)
		if slices.ContainsFunc(results, set.neededBy) {
			needed = len(all)
		}
	}
	return all[:needed]
}

// WriteCSV writes results as CSV: a header, then one line per result.
func WriteCSV(w io.Writer, results []Result) error { return NewCSVWriter(w, nil).Write(results) }

// csvLines returns the header and a line for each result.
func csvLines(all []string, results []Result) [][]string {
	lines := make([][]string, len(results)+1)
	for _, column := range all {
		name, field, _ := strings.Cut(column, "=")
		lines[0] = append(lines[0], name)
		for i := range results {
			lines[i+1] = append(lines[i+1], cell(results[i].text(cmp.Or(field, name))))
		}
	}
	return lines
}

// cell puts an apostrophe before text that a spreadsheet would read as a formula, as a user would
// type it.
func cell(text string) string {
	start := strings.TrimSpace(text) // some spreadsheets skip white space
	if start == "" || !strings.Contains("=+-@", start[:1]) {
		return text
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return text
	}
	return "'" + text
}
