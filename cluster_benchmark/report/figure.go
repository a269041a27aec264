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
	Neither Better = iota // informational: neither direction is better
	More
	Less
)

// labels returns the labels for a decrease and an increase.
func (b Better) labels() [2]string {
	return [][2]string{Neither: {"lower", "higher"}, More: {"worse", "better"}, Less: {"better", "worse"}}[b]
}

// Figure is a metric, such as throughput or p99. It is a column in result tables and a row in
// comparisons.
type Figure struct {
	Name   string
	Better Better
	field  string // field name for [result.Result.Value]
	text   func(float64) string
	far    int  // if above 0, narrow tables omit the figure; see [Column]
	gated  bool // [FailAbove] checks it
	// expected reports whether a scenario always measures the figure. If so, 0 is not a missing
	// value: it means that nothing was answered, or that the cluster did not recover. expected is
	// nil for a figure that a target may lack.
	expected func(*result.Key) bool
	// For a percentile, ops names the field that counts a round's operations, and slower is the
	// fraction of them above the percentile, such as 0.01 for p99.
	ops    string
	slower float64
	// failed names the field with the fraction of operations that failed. Latencies exclude those
	// operations.
	failed string
	// share is set if the figure is itself a fraction of failed operations, so 0 is a normal value.
	share bool
	// everyRound is set if a limit holds for each round, and not only for their median.
	everyRound bool
	about      string // explanation shown below a table
	beside     string // field of a p99 to show in the same cell
}

// Figures returns the figures by which results are compared, in the order of the tables.
func Figures() []Figure {
	return slices.Concat(operations("put/s", "put_per_s", "", ""), operations("read/s", "reads.per_s", "read ", "reads."), []Figure{recovery}, work[:4], cpuByRole)
}

// figuresNamed returns those of [Figures] that have one of the names.
func figuresNamed(names ...string) []Figure {
	return slices.DeleteFunc(Figures(), func(f Figure) bool { return !slices.Contains(names, f.Name) })
}

// recovery is the time that the cluster takes to recover from an event.
var recovery = Figure{Name: "recovery", Better: Less, field: "recovery_us", text: latency, expected: recovers, everyRound: true}

func recovers(k *result.Key) bool { return k.Event != "" && k.Event != setting.EventSnapshot }

// hasScenario reports whether a result has a scenario. A histogram file has only latencies.
func hasScenario(k *result.Key) bool { return k.Clients > 0 }

func hasReads(k *result.Key) bool { return k.ReadRatio > 0 }

// cpuPerPut is the CPU time per write, summed over clients and nodes.
var cpuPerPut = Figure{Name: "cpu/put", field: "cpu_us_per_put", text: latency}

// cpuByRole holds the CPU time per write in the leader's process and in a follower's.
var cpuByRole = []Figure{
	{Name: "leader cpu/put", field: "leader_cpu_us_per_put", text: latency},
	{Name: "follower cpu/put", field: "follower_cpu_us_per_put", text: latency},
}

// bytesPerPut returns the figures for disk and network bytes per write, or nil if they are not
// relevant to any group's scenario.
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

// overFloor holds the floor, the lowest latency that the hosts' network and disks allow, and the
// latencies relative to it.
var overFloor = []Figure{
	{Name: "floor", field: "floor_us", text: latency,
		about: "The floor is the least latency that the hosts allow: the time until a majority has synced, by the round trips and syncs measured before each round. With clients on all nodes, it is that of the leader's clients."},
	{Name: "p50/floor", field: "floor_ratio_p50", text: ratioText, ops: "ops", slower: 0.5},
	{Name: "p99/floor", field: "floor_ratio_p99", text: ratioText, ops: "ops", slower: 0.01},
}

// work holds the figures for a target's batching and resource use.
var work = []Figure{
	{Name: "entries/frame", field: "entries_per_frame", text: significant},
	{Name: "syncs/s", field: "wal_syncs_per_s", text: setting.Count[float64], about: "Syncs are those of all nodes together."},
	{Name: "cpu cores", field: "cpu_cores", text: significant},
	cpuPerPut,
	{Name: "rounds/write", field: "loop_rounds_per_put", text: significant,
		about: "A round is one pass of a node's loop over all pending work, and a wake is one wake-up of that loop. Both are summed over all nodes."},
	{Name: "wakes/write", field: "loop_wakes_per_put", text: significant},
}

// allowed returns the figures that show the machine's limits: throughput relative to each ceiling
// (a target without Raft), and the load generator's delay.
func allowed() (all []Figure) {
	for _, c := range setting.Choices("target") {
		if name, ok := strings.CutPrefix(c.Name, "ceiling-"); ok {
			all = append(all, Figure{Name: "vs " + name, field: "ceiling_ratio." + c.Name, text: significant, about: "The “vs” columns show throughput relative to each ceiling."})
		}
	}
	return append(all, Figure{Name: "late p99", field: "generator.late_p99_us", text: latency, ops: "generator.offered", slower: 0.01,
		about: "“Late p99” is how long after their due time writes were issued, at p99."})
}

// stages returns a figure for the mean time that writes spend in each stage.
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
	// failedFloor is the minimum to which failure rates are raised before they are divided. A few
	// writes fail whenever a leader is killed, and without a floor, one failure against none would
	// give an infinite ratio.
	failedFloor = 0.001
	// failedMany is the failure rate at which latencies become misleading, since the omitted
	// operations could have determined the p99.
	failedMany = 0.01
)

// compared returns a round's value for use in ratios. It is like judged, but raises failure rates
// to failedFloor.
func (f *Figure) compared(r *result.Result) float64 {
	if f.share {
		return max(f.Of(r), failedFloor)
	}
	return f.judged(r)
}

func percentText(share float64) string {
	if share > 0 && share < 1e-5 { // avoid exponent notation
		return "< 0.001 %"
	}
	return significant(100*share) + " %"
}

// Of returns the figure's value in a round, or 0 if the round lacks it.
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

// judged returns a round's value for use in verdicts. An expected duration of 0 means that the
// operation never finished, so it becomes +Inf and ranks as the worst.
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

// anyPositive reports whether the figure is above 0 in any round of the groups. For example, an
// in-memory log has no syncs.
func (f *Figure) anyPositive(groups []result.Group) bool {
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
		return f.rounded(v)
	}
	return "–"
}

// rounded formats a value for a table or a sentence. Gates use text instead, since a rounded rate
// could seem to keep to a limit that it misses.
func (f *Figure) rounded(v float64) string {
	if strings.HasSuffix(f.field, "per_s") {
		return rateText(v)
	}
	return f.text(v)
}

// rateText formats a measured rate with three significant digits.
func rateText(perS float64) string {
	if perS >= 1000 { // below that, a half must round as it does in the message of a gate
		perS = ThreeDigits(perS)
	}
	return setting.Count(perS)
}

// isReached reports whether a group's rounds have enough samples for the percentile, that is, at
// least one above it. With fewer, the percentile is just the maximum.
func (f *Figure) isReached(g *result.Group) bool {
	if f.slower == 0 {
		return true
	}
	samples := g.Value(f.ops)
	if first := &g.Rounds[0]; first.Imported() && f.ops == "ops" {
		samples = requestsIn(first, float64(first.Samples()))
	}
	return supports(samples, f.slower)
}

// hasP99 reports whether rounds have enough writes for a p99. Without one, nothing derived from it
// is shown.
func hasP99(rounds ...result.Result) bool {
	return figuresNamed("p99")[0].isReached(&result.Group{Rounds: rounds})
}

// latency formats a time in microseconds with three significant digits and a suitable unit.
func latency(us float64) string {
	switch { // the thresholds allow for rounding up to the next unit
	case math.IsInf(us, 1): // for example, the cluster never recovered
		return "never"
	case us >= 999.5e3:
		return significant(us/1e6) + " s"
	case us >= 999.5:
		return significant(us/1e3) + " ms"
	}
	return significant(us) + " µs"
}

// significant formats a number with two or three significant digits, or as a whole number from 100
// up.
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

// ratioText formats a ratio, such as "1.50x".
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
