package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// set is what is measured together.
type set struct {
	name   string
	rounds int
	calls  []call
	// label names the series of a result. Each call then runs all its rounds, so only series of the
	// same call may be divided. It is nil if each call has one series; the calls then take turns.
	label func(*result.Result) string
}

// awakeFlag keeps the cores from halting. It is no part of any set, since it helps only while the
// host is busy.
const awakeFlag = " --awake"

// call is a command line of ./bench.sh, or of the ledger. Its name labels its series, unless the
// set has a label.
type call struct{ name, arguments string }

// The warm-up of a durable run lasts until the heap and the log's files are reused.
const (
	brief = " --duration 1s --warmup 2s"
	// briefAndFull is for loads that get there at least twice as fast as 256 waiting clients on a
	// disk.
	briefAndFull = " --duration 1s --warmup 1s"
	// briefAndLight is for a few clients, who would need minutes, and write too little for it to
	// matter.
	briefAndLight = " --duration 1s --warmup 300ms"
	// atFixedRate is for latencies at a fixed rate. In a shorter round, one pause decides the p99.
	atFixedRate = " --duration 3s --warmup 1s"
)

const (
	inGo       = "etcd,hashicorp,dragonboat-tan"
	libraries  = " --target millrace --peer " + inGo + ",raft-rs"
	andRust    = " --target millrace --peer raft-rs"
	onPebble   = " --target millrace --peer " + pebble + "," + dragonboatState + "," + hashicorpState
	apart      = " --processes --connections 0"
	inTmpfs    = " --out /dev/shm/millrace"
	bothRates  = " --clients 1024 --rate 2000,20000" + libraries
	many       = "run durable" + briefAndFull
	forwarding = "peers service --peer etcd,dragonboat-tan" + brief
)

const (
	busyService = "busy-service"
	eventLoops  = "event-loops"
	independent = "independent-writes"
)

// The set of overloaded processors offers fixed rates. They must be above the throughput of waiting
// clients, which its table shows beside them.
const (
	overloadedCores = "overloaded-cores"
	timedAtLeader   = "run one-in-flight --target millrace --clients 256 --deadline 1s"
	timedInPools    = timedAtLeader + " --sessions --write-at any"
	offeredAtLeader = 250_000 // the most that the suite offers with this deadline
	offeredInPools  = 220_000
	callsMax        = 2048
)

// offering returns a command in an open loop, without and with a limit on calls.
func offering(command string, writesPerS int) string {
	return fmt.Sprintf("%s --rate %d --calls-max 0,%d%s", command, writesPerS, callsMax, brief)
}

// The set of idle groups is a test of the engine, not a command of the suite.
const (
	idleGroups  = "idle-groups"
	idleCommand = "go test -count 1 ./engine/tests/hosts -run IdleGroups -cost.groups 1000 -v"
)

func each(arguments ...string) (calls []call) {
	for _, a := range arguments {
		calls = append(calls, call{"", a})
	}
	return calls
}

// byWarmup returns a command for one client, and for other numbers of them.
func byWarmup(command, others string) []call {
	return each(command+" --clients 1"+briefAndLight, command+" --clients "+others+brief)
}

func label(values ...any) string {
	text := fmt.Sprintln(values...)
	return text[:len(text)-1]
}

func byTarget(r *result.Result) string { return r.Target }

func byClients(r *result.Result) string { return label(r.Target, r.Clients) }

func byRate(r *result.Result) string { return label(r.Target, r.Rate) }

// withLoops stands for the target in the label of a series with event loops.
const withLoops = millrace + " with loops"

func byClientsAndLoops(r *result.Result) string {
	if setting.EventLoops(r.Net) > 0 {
		return label(withLoops, r.Clients)
	}
	return byClients(r)
}

func bySessions(r *result.Result) string { return label(r.Target, r.Sessions) }

// withRelease returns the target, and for openraft also its version, from which its title is made.
func withRelease(r *result.Result) string {
	if r.Target != openraft {
		return r.Target
	}
	release, _, _ := strings.Cut(r.Library, ",")
	return release
}

func byLoad(r *result.Result) string {
	return label(r.Target, r.Rate/float64(r.Capacity), r.Event != "")
}

var sets = []set{
	{"million", 6, each("run million --duration 2s --warmup 2s"), func(r *result.Result) string { return r.Row }},
	{"libraries", 8, byWarmup("peers one-in-flight"+libraries, "256"), byClients},
	{"in-flight", 8, each("peers durable --payload 128,4KiB" + libraries + briefAndFull),
		func(r *result.Result) string { return label(r.Target, r.Payload) }},
	{"memory", 6, each("peers minimized --clients 1,256,4096 --callbacks=false,true --target millrace --peer openraft,raft-rs --duration 2s --warmup 300ms"),
		func(r *result.Result) string { return label(withRelease(r), r.Callbacks, r.Clients) }},
	{"deployed", 6, each("peers one-in-flight --clients 256 --net tcp,gnet" + apart + andRust + brief), byClientsAndLoops},
	// Many syncs make a virtual machine pause, which inflates the tail of whatever uses more CPU
	// time.
	{eventLoops, 6, each(
		"run one-in-flight --clients 256 --net tcp,gnet,tls,gnet-tls"+apart+inTmpfs+briefAndFull,
		"run service --sessions --net tls,gnet-tls"+inTmpfs+briefAndFull,
		"run durable --net tcp,gnet"+apart+inTmpfs+briefAndFull,
		"run three-zones --clients 1024 --rate 20000 --net tcp,gnet"+inTmpfs+atFixedRate,
	), func(r *result.Result) string { return label(r.Profile, r.Net) }},
	{"fast-disk", 8, each("peers one-in-flight --clients 1" + andRust + inTmpfs + briefAndLight), byClients},
	{"large-writes", 8, each("peers one-in-flight --clients 64 --payload 64KiB" + andRust + briefAndFull), byClients},
	{"service", 6, each(forwarding), bySessions},
	// With the profile's 256 clients, the other libraries leave the cores idle so often that their
	// rounds are never quiet.
	{busyService, 8, each(forwarding + " --clients 2048"), bySessions},
	{"compression", 6, each(many + " --content json --payload 128,4KiB --compression none,s2,zstd --clients 256"), byCompression},
	// A lone node stands for a leader with cores of its own.
	{compressionAlone, 6, each(many + " --content json --payload 4KiB --compression none,s2,zstd --clients 256 --nodes 1"), byCompression},
	// The measured time is long enough to have a snapshot in it.
	{"on-disk", 12, each(
		"peers durable --inflight 1"+onPebble+" --duration 3s --warmup 2s",
		"peers durable --inflight 16"+onPebble+" --duration 2s --warmup 1s",
	), func(r *result.Result) string { return label(r.Target, r.Inflight) }},
	{"group-peers", 12, each("peers many-groups --target millrace --peer dragonboat-tan,dragonboat-pebble" + brief),
		func(r *result.Result) string { return label(r.Target, r.Groups) }},
	{"settings", 6, []call{
		{"many", many}, {"many again", many}, {"many tidwall", many + " --wal-backend tidwall"}, {"many gnet", many + " --net gnet"},
		{"many without stages", many + " --stages off"}, {"many tls", many + " --net tls"}, {"many five", many + " --nodes 5"},
	}, nil},
	{"reads", 6, each("run read-mix --read linearizable,lease" + brief), func(r *result.Result) string { return r.Read }},
	{"connections", 6, each("run one-in-flight --processes --clients 256,1024,4096 --connections 4096 --front-end goroutines,gnet" + brief),
		func(r *result.Result) string { return label(r.FrontEnd != "", r.Clients) }},
	{"fixed-rates", 6, each("peers three-zones" + bothRates + inTmpfs + atFixedRate), byRate},
	{independent, 6, each("peers cloud-disk" + bothRates + atFixedRate), byRate},
	// The disk limits these loads, so they don't wait until the heap and the files are reused.
	{"slow-syncs", 8, each(
		"peers cloud-disk --clients 256"+libraries+" --duration 1s --warmup 1s",
		"peers cloud-disk --clients 256 --sync-time 4ms --delay 0s"+andRust+" --duration 1s --warmup 1s",
	), func(r *result.Result) string { return label(r.Target, r.SyncTime) }},
	{"overload", 1, each("peers overload --warmup 3s --peer " + inGo), byLoad},
	{overloadedCores, 6, each(
		timedAtLeader+brief, offering(timedAtLeader, offeredAtLeader),
		timedInPools+brief, offering(timedInPools, offeredInPools),
	), func(r *result.Result) string { return label(r.Sessions, int(r.Rate), r.CallsMax) }},
	{"snapshot", 6, each("run snapshot-under-load --event snapshot"), byTarget},
	{ledger, 6, ledgerCalls(), nil},
	{ledgerFaults, 1, each(faultsCommand), nil},
	{sustained, 1, each(sustainedCommand), byTarget},
	{idleGroups, 6, nil, nil},
	{largeState, 6, each(largeSize), nil},
}

// bundles name several sets at once.
var bundles = map[string][]string{
	"readme": {"million", "in-flight", busyService, "slow-syncs", independent, "libraries", sustained, ledgerFaults},
}

// setNamed returns nil for an unknown name.
func setNamed(name string) *set {
	if i := slices.IndexFunc(sets, func(s set) bool { return s.name == name }); i >= 0 {
		return &sets[i]
	}
	return nil
}

// takesTurns reports whether the set's commands make one round each time.
func (s *set) takesTurns() bool {
	return s.label == nil && s.name != largeState && s.name != ledgerFaults
}

// keptAwake returns the set with [awakeFlag] in each call.
func (s set) keptAwake() set {
	if s.name == largeState || s.name == ledger || s.name == ledgerFaults {
		return s // its program has no such flag
	}
	s.calls = slices.Clone(s.calls)
	for i := range s.calls {
		s.calls[i].arguments += awakeFlag
	}
	return s
}

// measuredBy reports whether a method has the present commands of the set.
func (s *set) measuredBy(m method) bool {
	awake := s.keptAwake()
	return slices.Equal(m.Commands, s.commands()) || slices.Equal(m.Commands, awake.commands())
}

// method returns how the set is measured now.
func (s *set) method(at origin) method {
	m := method{origin: at, Commands: s.commands()}
	if s.takesTurns() {
		m.Turns = s.rounds
	}
	return m
}

// trial returns the set with one round, which is very short unless a profile needs its own
// duration.
func (s set) trial() set {
	s.rounds, s.calls = 1, slices.Clone(s.calls)
	if s.name == largeState {
		s.calls = each(largeTrial)
	}
	if s.name == ledgerFaults {
		s.calls[0].arguments += " -rest 1s -duration 30s"
	}
	for i, c := range s.calls {
		if strings.Contains(c.arguments, "--duration") {
			s.calls[i].arguments += " --duration 200ms --warmup 100ms"
		}
	}
	return s
}

// commands returns the command lines of a set, as a reader would type them.
func (s *set) commands() (lines []string) {
	if s.name == idleGroups {
		return []string{idleCommand}
	}
	if s.name == largeState {
		return []string{label(largeCommand, s.calls[0].arguments, "-rounds", s.rounds)}
	}
	for _, c := range s.calls {
		line := "./bench.sh " + c.arguments
		if isLedger(c.arguments) {
			line = c.arguments
		}
		if s.name == sustained {
			line = withDefaults + line
		}
		if s.label != nil {
			line += fmt.Sprint(" --rounds ", s.rounds)
		}
		lines = append(lines, line)
	}
	return lines
}

const compressionAlone = "compression-alone"

func byCompression(r *result.Result) string {
	return label(r.Payload, cmp.Or(r.Compression, setting.CompressionNone))
}
