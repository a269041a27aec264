package setting

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/wal"
)

// Plan describes a run. Each field with a name is a setting: a flag, and a key of profiles. Lists make a sweep.
//
// Tags: "only" limits a setting to profiles, or to the flags of a command; "from" and "to" are the bounds of a number; "unit" says that it
// counts bytes; "words" are those for false and true; "wants" describes the valid values of a text.
type Plan struct {
	Profile         string        // its name
	Targets         []string      `name:"target" about:"what to measure, one after the other in each round"`
	Nodes           []int         `name:"nodes" from:"1" to:"15" about:"number of nodes (for ceiling-disk: files)"`
	Groups          []int         `name:"groups" from:"1" to:"1024" about:"number of Raft groups on each node, which share its log and its connections; client i writes to group i modulo this number"`
	Clients         []int         `name:"clients" from:"1" to:"65536" about:"number of clients, a goroutine each"`
	Inflight        []int         `name:"inflight" from:"1" to:"4096" about:"writes that a client issues before it waits for all of them; the latency of each is that of the last"`
	Batch           []int         `name:"batch" from:"1" to:"4096" about:"writes per call"`
	Payload         []int         `name:"payload" from:"0" to:"16777216" unit:"bytes" about:"bytes per write"`
	Rate            []int         `name:"rate" from:"0" to:"10000000" about:"open loop: writes per second that become due, answered or not, issued by clients x inflight goroutines; 0: closed loop"`
	Arrivals        string        `name:"arrivals" about:"open loop: distribution of the writes over time"`
	Capacity        []int         `name:"capacity" from:"0" to:"1000000" about:"writes per second that a state machine can apply, by sleeping for each; 0: no limit"`
	Deadline        time.Duration `name:"deadline" from:"0s" about:"open loop: each write has its own goroutine, which waits this long for an attempt; refused and late writes are counted; 0s: no deadline"`
	Attempts        []int         `name:"attempts" from:"1" to:"100" about:"with a deadline: calls that a write makes before it is given up"`
	ReadRatio       []float64     `name:"read-ratio" from:"0" to:"0.999" about:"part of the operations that are reads"`
	Read            []string      `name:"read" about:"kind of reads"`
	Event           []string      `name:"event" about:"event during the measured time"`
	Duration        time.Duration `name:"duration" from:"100ms" about:"measured time per scenario, round and target"`
	Warmup          time.Duration `name:"warmup" from:"0s" about:"time under load before the measured time"`
	CeilingDuration time.Duration `name:"ceiling-duration" only:"profile" from:"100ms" about:"measured time of a ceiling, at most duration"`
	CeilingWarmup   time.Duration `name:"ceiling-warmup" only:"profile" from:"0s" about:"warm-up of a ceiling, at most warmup"`
	Store           string        `name:"store" about:"where the log is kept"`
	WALBackend      string        `name:"wal-backend" about:"log implementation, with store wal"`
	Net             string        `name:"net" about:"network between nodes"`
	Processes       []bool        `name:"processes" words:"false,true" about:"whether each node runs in its own process, reached over TCP"`
	Procs           []int         `name:"gomaxprocs" from:"0" to:"1024" about:"Go's limit for processors in use: of cluster and clients together or, with processes, of each node; 0: Go's own choice"`
	NoStages        bool          `name:"stages" words:"on,off" about:"whether the engine measures the stages of its writes; if given as on, or without a value, tables show them and the use of the machine"`
	Rounds          int           `name:"rounds" from:"1" to:"1000" about:"number of measurements of each target, interleaved"`
	About           string        `name:"about" only:"profile" wants:"text" about:"description of the profile"`
	Connect         []string      `name:"connect" only:"run" wants:"different HOST:PORT, one for each node of the cluster, separated by commas" about:"nodes that run already (see \"node\"), each by the address at which it listens for clients"`
	Identity        string        `name:"identity" only:"run" wants:"a PEM file" about:"for nodes with TLS, beside connect: a client's certificate, its key and the authorities, in one file"`
	Peers           []string      `name:"peer" only:"peers" about:"other libraries to measure, by default all"`

	// also has the values that differ in the scenarios which a profile adds, by the names of their settings. See [Plan.Parts].
	also map[string][]string
}

// Names of settings that callers refer to.
const (
	ProcessesName = "processes"
	IdentityName  = "identity"
)

// Defaults returns the plan that profiles start from: millrace alone, three nodes, WAL over TCP, 256 clients with one write of 128
// bytes in flight each, 10 s after a warm-up of 2 s, one round.
func Defaults() Plan {
	return Plan{
		Targets: []string{Millrace}, Nodes: []int{3}, Groups: []int{1}, Clients: []int{256}, Inflight: []int{1}, Batch: []int{1}, Payload: []int{128},
		Rate: []int{0}, Arrivals: ArrivalsPoisson, Capacity: []int{0}, Attempts: []int{1},
		ReadRatio: []float64{0}, Read: []string{ReadLinearizable}, Event: []string{EventNone},
		Duration: 10 * time.Second, Warmup: 2 * time.Second, CeilingDuration: 24 * time.Hour, CeilingWarmup: 24 * time.Hour,
		Store: StoreWAL, WALBackend: string(wal.BackendDirect), Net: NetTCP, Processes: []bool{false}, Procs: []int{0}, Rounds: 1,
	}
}

// Times returns the warm-up and measured time of a target.
func (p *Plan) Times(target string) (warmup, duration time.Duration) {
	if IsCeiling(target) {
		return min(p.Warmup, p.CeilingWarmup), min(p.Duration, p.CeilingDuration)
	}
	return p.Warmup, p.Duration
}

// Scenarios returns every combination of the settings, and those that the profile adds. It returns a [ValueError] for one that is not supported.
func (p *Plan) Scenarios() ([]Scenario, error) {
	var all []Scenario
	for _, part := range p.Parts() {
		more, err := part.combinations()
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(more, func(s Scenario) bool { return slices.Contains(all, s) })...)
	}
	return all, nil
}

// combinations returns the scenarios of one part.
func (p *Plan) combinations() ([]Scenario, error) {
	if err := p.check(); err != nil {
		return nil, err
	}
	all := []Scenario{{Connect: len(p.Connect) > 0}}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Scenario]()) {
		from := reflect.ValueOf(p).Elem().FieldByName(f.Name)
		if !from.IsValid() || f.Name == "Connect" { // which is no value of a setting
			continue
		}
		var more []Scenario
		for _, s := range all {
			for _, v := range elements(from) {
				reflect.ValueOf(&s).Elem().FieldByIndex(f.Index).Set(v.Convert(f.Type))
				more = append(more, s)
			}
		}
		all = more
	}
	var different []Scenario
	seen := map[Scenario]bool{}
	for _, s := range all {
		s.simplify()
		if err := s.check(); err != nil {
			return nil, err
		}
		if !seen[s] {
			seen[s], different = true, append(different, s)
		}
	}
	return different, nil
}

// simplify removes what means nothing beside the other settings, so that equal scenarios are equal.
func (s *Scenario) simplify() {
	if s.Rate == 0 {
		s.Arrivals = ""
	}
	if s.Deadline == 0 {
		s.Attempts = 0
	}
	if s.ReadRatio == 0 {
		s.Read = ""
	}
	if s.Event == EventNone {
		s.Event = ""
	}
	if s.Store != StoreWAL {
		s.WALBackend = ""
	}
}

// Only returns a plan for a single round of one scenario. What means nothing beside the other settings is "".
func (p *Plan) Only(s Scenario) Plan {
	one := *p.PartOf(s)
	s.Attempts = max(1, s.Attempts)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Scenario]()) {
		to, v := reflect.ValueOf(&one).Elem().FieldByName(f.Name), reflect.ValueOf(s).FieldByIndex(f.Index)
		switch {
		case !to.IsValid() || f.Name == "Connect":
		case to.Kind() == reflect.Slice:
			to.Set(reflect.Append(reflect.Zero(to.Type()), v.Convert(to.Type().Elem())))
		default:
			to.Set(v.Convert(to.Type()))
		}
	}
	one.Targets, one.Rounds = []string{s.Target}, 1
	return one
}

// constraint is a combination that is not supported if wrong is true.
type constraint struct {
	wrong   bool
	setting string // that should have another value
	value   any
	want    string
}

func firstWrong(list []constraint) error {
	for _, c := range list {
		if c.wrong {
			return &ValueError{Setting: c.setting, Value: fmt.Sprint(c.value), Want: c.want}
		}
	}
	return nil
}

// eventDurations are the minimum measured times for events: a snapshot of 64 MiB goes to a learner at 32 MiB/s in the second half, and
// an election begins within 2 s. A stall must leave time to see the recovery.
var eventDurations = map[string]time.Duration{
	EventSnapshot: 8 * time.Second, EventSlowFollower: time.Second, EventLeaderKill: 6 * time.Second, EventStall: 2 * StallTime,
}

// check checks what concerns the plan as a whole.
func (p *Plan) check() error {
	defaults := Defaults()
	all := []constraint{
		{p.Arrivals != defaults.Arrivals && slices.Max(p.Rate) == 0, "arrivals", p.Arrivals, "a rate beside it, which is 0"},
		{slices.Max(p.Attempts) > 1 && p.Deadline == 0, "attempts", slices.Max(p.Attempts), "a deadline beside it, which is 0s"},
		{!slices.Equal(p.Read, defaults.Read) && slices.Max(p.ReadRatio) == 0, "read", strings.Join(p.Read, ","), "a read-ratio beside it, which is 0"},
		{p.Store != StoreWAL && p.WALBackend != defaults.WALBackend, "wal-backend", p.WALBackend, "store " + StoreWAL + " beside it, which is " + p.Store},
	}
	for _, event := range p.Event {
		least := eventDurations[event]
		all = append(all, constraint{p.Duration < least, "duration", p.Duration, fmt.Sprintf("at least %v beside event %s, which takes its time", least, event)})
	}
	return firstWrong(all)
}

const (
	carriersMax   = 65_536   // goroutines of an open loop
	batchBytesMax = 64 << 20 // of a call, as in the engine's intake
	// callersMax bounds the writes with a deadline that can be outstanding, each with a goroutine, and callerBytesMax their payloads.
	callersMax     = 250_000
	callerBytesMax = 1 << 30
)

// overloadConstraints returns the constraints of a capacity, a deadline and a stall. beside names the setting that puts nodes in other processes.
func (s Scenario) overloadConstraints(beside string) []constraint {
	timed, deadline := s.Deadline > 0, " beside deadline "+s.Deadline.String()
	waits := time.Duration(s.Deadline).Seconds() * float64(s.Attempts)
	callers := float64(min(callersMax, callerBytesMax/max(1, s.Payload)))
	const here = ": the suite slows down only state machines in its own process"
	return []constraint{
		{timed && s.Rate == 0, "rate", 0, "above 0" + deadline + ", which is for an open loop"},
		{timed && s.Inflight != 1, "inflight", s.Inflight, "1" + deadline + ", since each write has its own goroutine"},
		{timed && s.Batch != 1, "batch", s.Batch, "1" + deadline + ", since each write has its own call"},
		{timed && s.Payload < safety.IdentityBytes, "payload", s.Payload,
			fmt.Sprintf("at least %d%s, since late writes could not be told from others", safety.IdentityBytes, deadline)},
		{timed && s.Rate*waits > callers, "rate", int(s.Rate), fmt.Sprintf("at most %.0f%s, attempts %d and payload %d, since each waiting write has a goroutine and a payload",
			math.Floor(callers/waits), deadline, s.Attempts, s.Payload)},
		{timed && s.Apart(), "deadline", s.Deadline, "0s" + beside + ": the protocol of clients in another process has no deadlines"},
		{s.Capacity > 0 && s.Apart(), "capacity", s.Capacity, "0" + beside + here},
		{s.Event == EventStall && s.Apart(), "event", s.Event, "another" + beside + here},
	}
}

// check returns a [ValueError] for the first combination that no target supports.
func (s Scenario) check() error {
	reading := fmt.Sprintf(" beside read-ratio %g, since a client then reads or puts, one at a time", s.ReadRatio)
	event, killed := " beside event "+s.Event, s.Event == EventLeaderKill
	apart, beside := s.Processes || s.Connect, " beside processes"
	if s.Connect {
		beside = " beside connect"
	}
	return firstWrong(append([]constraint{
		{s.Inflight > 1 && s.Batch > 1, "batch", s.Batch, fmt.Sprintf("1 beside inflight %d, since a batch is one call that waits", s.Inflight)},
		{s.Rate > 0 && s.Clients*s.Inflight > carriersMax, "inflight", s.Inflight,
			fmt.Sprintf("at most %d beside clients %d and a rate, since each put outstanding then has a goroutine", carriersMax/max(1, s.Clients), s.Clients)},
		{s.Rate > 0 && s.Rate < float64(s.Batch), "rate", s.Rate, fmt.Sprintf("at least %d beside batch %d: a call a second", s.Batch, s.Batch)},
		{s.ReadRatio > 0 && s.Inflight != 1, "inflight", s.Inflight, "1" + reading},
		{s.ReadRatio > 0 && s.Batch != 1, "batch", s.Batch, "1" + reading},
		{s.ReadRatio > 0 && s.Rate != 0, "rate", s.Rate, "0" + reading},
		{s.Read == ReadFollower && s.Nodes < 2, "read", s.Read, "nodes 2 or more beside it: one alone has no follower"},
		{s.Groups > 1 && apart, "groups", s.Groups, "1" + beside + ": a node in a process of its own has one group"},
		{s.Groups > 1 && s.Event != "" && s.Event != EventStall, "event", s.Event, fmt.Sprintf("%s beside groups %d: events are for nodes with one group", EventNone, s.Groups)},
		{s.Processes && s.Connect, ProcessesName, true, "false beside connect, whose nodes run already"},
		{apart && (s.Net == NetInproc || s.Net == NetGnet), "net", s.Net,
			NetTCP + ", " + NetPlain + " or " + NetTLS + beside + ": nodes of different processes talk over sockets, without event loops"},
		{apart && s.ReadRatio > 0, "read-ratio", s.ReadRatio, "0" + beside + ": the protocol of clients in another process carries puts alone"},
		{s.Connect && s.Procs != 0, "gomaxprocs", s.Procs, "0 beside connect: set the environment variable GOMAXPROCS where you start the nodes"},
		{s.Connect && s.Event != "", "event", s.Event, EventNone + " beside connect: a run does such things to nodes that it has started itself, as with processes"},
		{(s.Event == EventSlowFollower || killed) && s.Nodes < 3, "nodes", s.Nodes, "3 or more" + event + ", since the others must be a quorum"},
		{killed && s.Store != StoreWAL, "store", s.Store, StoreWAL + event + ", since a node that forgets its log can't come back"},
		{killed && s.Payload < safety.IdentityBytes, "payload", s.Payload,
			fmt.Sprintf("at least %d%s, since puts that lost their answer could not be told from others", safety.IdentityBytes, event)},
		{s.Batch*s.Payload > batchBytesMax, "batch", s.Batch,
			fmt.Sprintf("at most %d beside payload %d, since a call carries at most %d bytes", batchBytesMax/max(1, s.Payload), s.Payload, batchBytesMax)},
	}, s.overloadConstraints(beside)...))
}
