package report

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Better is the direction in which a figure improves.
type Better int

const (
	Neither Better = iota // it tells how something works, not how well
	More
	Less
)

// words returns those for a lower and a higher figure.
func (b Better) words() [2]string {
	return [][2]string{Neither: {"lower", "higher"}, More: {"worse", "better"}, Less: {"better", "worse"}}[b]
}

// Figure is a figure of results: a column of tables, a row of comparisons.
type Figure struct {
	Name   string
	Better Better
	field  string // in the form of [result.Result.Value]
	text   func(float64) string
	far    int  // as that of a [Column]
	gated  bool // [FailAbove] checks it
	// expected reports whether a scenario measures the figure, so that 0 is a result: nothing was answered, or the
	// cluster did not recover. It is nil for a figure that a target may lack.
	expected func(*result.Key) bool
	// For percentiles: the field with the number of operations in a round, and the part of them that is slower.
	ops    string
	slower float64
	// failed is the field with the share of these operations that failed, which latencies leave out.
	failed string
	// share is set for that share itself, of which 0 is the usual value.
	share bool
	// everyRound is set if a limit holds for each round, and not only for their median.
	everyRound bool
	about      string // explains it below a table
	beside     string // the field of a p99 that stands beside it
}

// Figures returns the figures by which results are compared, in the order of the tables.
func Figures() []Figure {
	return slices.Concat(operations("put/s", "put_per_s", "", ""), operations("read/s", "reads.per_s", "read ", "reads."), []Figure{recovery}, work[:4], cpuByRole)
}

// figuresNamed returns those of [Figures] that have one of the names.
func figuresNamed(names ...string) []Figure {
	return slices.DeleteFunc(Figures(), func(f Figure) bool { return !slices.Contains(names, f.Name) })
}

// recovery has the time to recover from events.
var recovery = Figure{Name: "recovery", Better: Less, field: "recovery_us", text: latency, expected: recovers, everyRound: true}

func recovers(k *result.Key) bool { return k.Event != "" && k.Event != setting.EventSnapshot }

// hasScenario reports whether a result has a scenario. A histogram file has only latencies.
func hasScenario(k *result.Key) bool { return k.Clients > 0 }

func hasReads(k *result.Key) bool { return k.ReadRatio > 0 }

// cpuPerPut is the processor time for a write, of clients and nodes together.
var cpuPerPut = Figure{Name: "cpu/put", field: "cpu_us_per_put", text: latency}

// cpuByRole has the processor time for a write in the processes of single nodes.
var cpuByRole = []Figure{
	{Name: "leader cpu/put", field: "leader_cpu_us_per_put", text: latency},
	{Name: "follower cpu/put", field: "follower_cpu_us_per_put", text: latency},
}

// bytesPerPut returns the figures of what a write takes on disk and on the wire, if any of the groups is about that.
func bytesPerPut(groups []result.Group) []Figure {
	if !slices.ContainsFunc(groups, func(g result.Group) bool { return g.Key.AboutBytes() }) {
		return nil
	}
	const about = "Bytes are those of all nodes together."
	return []Figure{
		{Name: "disk B/put", field: "disk_bytes_per_put", text: significant, about: about},
		{Name: "wire B/put", field: "wire_bytes_per_put", text: significant, about: about},
	}
}

// overFloor has the latency relative to what the hosts allow.
var overFloor = []Figure{
	{Name: "floor", field: "floor_us", text: latency,
		about: "The floor is the least latency that the hosts allow: the time until a majority has synced, by the round trips and syncs measured before each round. With clients on all nodes, it is that of the leader's clients."},
	{Name: "p50/floor", field: "floor_ratio_p50", text: ratioText, ops: "ops", slower: 0.5},
	{Name: "p99/floor", field: "floor_ratio_p99", text: ratioText, ops: "ops", slower: 0.01},
}

// work has the figures of how a target works.
var work = []Figure{
	{Name: "entries/frame", field: "entries_per_frame", text: significant},
	{Name: "syncs/s", field: "wal_syncs_per_s", text: setting.Count[float64], about: "Syncs are those of all nodes together."},
	{Name: "cpu cores", field: "cpu_cores", text: significant},
	cpuPerPut,
	{Name: "rounds/write", field: "loop_rounds_per_put", text: significant,
		about: "A round is one pass of a node's loop over all pending work, and a wake is one wake-up of that loop. Both are summed over all nodes."},
	{Name: "wakes/write", field: "loop_wakes_per_put", text: significant},
}

// allowed has the figures of what the machine allows.
func allowed() (all []Figure) {
	for _, c := range setting.Choices("target") {
		if name, ok := strings.CutPrefix(c.Name, "ceiling-"); ok {
			all = append(all, Figure{Name: "vs " + name, field: "ceiling_ratio." + c.Name, text: significant, about: "The “vs” columns show throughput relative to each ceiling."})
		}
	}
	return append(all, Figure{Name: "late p99", field: "generator.late_p99_us", text: latency, ops: "generator.offered", slower: 0.01,
		about: "“Late p99” is how long after their due time writes were issued, at p99."})
}

// stages has the mean time of writes in each stage.
func stages() (all []Figure) {
	for _, name := range slices.Concat(result.StagesInSum, result.StagesBeside) {
		all = append(all, Figure{Name: name, field: "stages_us." + name + ".mean", text: latency, beside: "stages_us." + name + ".p99"})
	}
	return all
}

// operations returns the figures of writes or reads.
func operations(rate, field, prefix, of string) []Figure {
	expected := hasScenario
	if of != "" {
		expected = hasReads
	}
	all := []Figure{{Name: rate, Better: More, field: field, gated: true, expected: expected, text: setting.Count[float64]}}
	for _, p := range []struct {
		name   string
		slower float64
		far    int
	}{{"mean", 0, 1}, {"p50", 0.5, 0}, {"p90", 0.1, 1}, {"p99", 0.01, 0}, {"p99.9", 0.001, 0}, {"p99.99", 0.0001, 1}, {"max", 0, 0}} {
		all = append(all, Figure{Name: prefix + p.name, Better: Less, field: of + "latency_us." + strings.ReplaceAll(p.name, ".", "_"), text: latency, far: p.far,
			gated: p.name == "p99", expected: expected, ops: of + "ops", slower: p.slower, failed: of + "failed_share", everyRound: p.name == "max"})
	}
	return append(all, Figure{Name: prefix + "failed", Better: Less, field: of + "failed_share", text: percentText, gated: true, expected: expected, share: true})
}

const (
	// failedFloor is the share of failed operations below which ratios tell no difference. A few
	// writes fail whenever a leader is killed, and without a floor one against none would be infinite.
	failedFloor = 0.001
	// failedMany is the share from which latencies say little, since it reaches their p99.
	failedMany = 0.01
)

// compared returns the figure of a round as ratios count it.
func (f *Figure) compared(r *result.Result) float64 {
	if f.share {
		return max(f.Of(r), failedFloor)
	}
	return f.judged(r)
}

func percentText(share float64) string {
	if share > 0 && share < 1e-5 { // which would soon get an exponent
		return "< 0.001 %"
	}
	return significant(100*share) + " %"
}

// Of returns the figure of a round, 0 where there is no such thing.
func (f *Figure) Of(r *result.Result) float64 { return r.Value(f.field) }

// Rounds returns the figure of each round of a group.
func (f *Figure) Rounds(g *result.Group) []float64 { return each(g.Rounds, f.Of) }

func each(rounds []result.Result, figure func(*result.Result) float64) []float64 {
	values := make([]float64, len(rounds))
	for i := range rounds {
		values[i] = figure(&rounds[i])
	}
	return values
}

// judged returns the figure of a round as verdicts count it: a time that never ended is the longest, not the shortest.
func (f *Figure) judged(r *result.Result) float64 {
	v := f.Of(r)
	if v == 0 && f.Better == Less && !f.share && f.expected != nil && f.expected(&r.Key) {
		return math.Inf(1)
	}
	return v
}

// values returns the judged figure of each round.
func (f *Figure) values(rounds []result.Result) []float64 { return each(rounds, f.judged) }

// in reports whether a group has the figure, even if it is 0.
func (f *Figure) in(g *result.Group) bool {
	return f.expected != nil && f.expected(&g.Key) || g.Value(f.field) > 0
}

// told reports whether any of the groups has the figure; a log in memory has no syncs, for example.
func (f *Figure) told(groups []result.Group) bool {
	return slices.ContainsFunc(groups, func(g result.Group) bool {
		return slices.ContainsFunc(g.Rounds, func(r result.Result) bool { return f.Of(&r) > 0 })
	})
}

// of returns the figure of a group as text, a dash where there is none.
func (f *Figure) of(g *result.Group) string {
	v := g.Value(f.field)
	if f.field == recovery.field && v != 0 { // rounds that did not recover count too
		v = side(f.values(g.Rounds)).Median
	}
	// A histogram file that states no failures may still have had some.
	counted := f.share && !g.Rounds[0].Imported()
	if (v != 0 || f.Better == More || counted) && f.isReached(g) {
		return f.text(v)
	}
	return "–"
}

// isReached reports whether a round has enough operations for one to be slower than a percentile.
// Otherwise the percentile is only another name for the maximum.
func (f *Figure) isReached(g *result.Group) bool {
	if f.slower == 0 {
		return true
	}
	samples := g.Value(f.ops)
	if first := &g.Rounds[0]; first.Imported() && f.ops == "ops" {
		samples = float64(first.Samples())
	}
	return f.slower*samples >= 1-1e-6
}

// hasP99 reports whether rounds have enough writes for a p99. Without one, nothing derived from it is shown.
func hasP99(rounds ...result.Result) bool {
	return figuresNamed("p99")[0].isReached(&result.Group{Rounds: rounds})
}

// latency returns microseconds with three significant digits and a fitting unit.
func latency(us float64) string {
	switch { // by what is left of it after rounding
	case math.IsInf(us, 1): // the recovery after a stall
		return "never"
	case us >= 999.5e3:
		return significant(us/1e6) + " s"
	case us >= 999.5:
		return significant(us/1e3) + " ms"
	}
	return significant(us) + " µs"
}

// significant returns two or three digits of a number below 1000, and whole numbers above.
func significant(v float64) string {
	switch {
	case v < 0.1:
		return strconv.FormatFloat(v, 'g', 2, 64)
	case v < 10:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case v < 100:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return setting.Count(v)
}

// ratioText returns a ratio, as 1.50x.
func ratioText(v float64) string { return ratioDigits(v) + "x" }

func ratioDigits(v float64) string {
	switch {
	case math.IsInf(v, 1):
		return "∞"
	case v > 0 && v < 0.1:
		return strconv.FormatFloat(v, 'f', 3, 64)
	}
	return strconv.FormatFloat(v, 'f', 2, 64)
}
