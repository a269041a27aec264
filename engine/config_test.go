package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal/vfs"
)

// TestConfigRefusals sets each field to a value beyond each of its limits. Open must return the
// error before it creates a file or opens a port.
// TestParseNodes: each mistake is named, with what was expected.
func TestParseNodes(t *testing.T) {
	t.Parallel()
	nodes, err := ParseNodes("2=b:1,1=[::1]:7001,3=:7001,4=:7001")
	if err != nil || !slices.Equal(nodes, []Node{{ID: 2, Address: "b:1"}, {ID: 1, Address: "[::1]:7001"}, {ID: 3, Address: ":7001"}, {ID: 4, Address: ":7001"}}) {
		t.Errorf("%v, %v", nodes, err)
	}
	for list, says := range map[string]string{
		"":              `with "", want ID=HOST:PORT`,
		"1=a:1,":        `with "", want ID=HOST:PORT`,
		"0=a:1":         "with 0=a:1, want ID=HOST:PORT with an ID above 0",
		"1=a:1,2":       "with 2, want",
		"1=a":           "with 1=a, want",
		"1=a:":          "with 1=a:, want",
		"x=a:1":         "with x=a:1, want",
		"1=a:1,01=b:1":  "with ID 1 twice, want a different one",
		"1=a:1,2=a:1":   "with a:1 twice, want a different one",
		"1=a:1, 2=b:1":  "with  2=b:1, want",
		"1=a:1;2=b:1,3": "with 1=a:1;2=b:1, want",
	} {
		if nodes, err := ParseNodes(list); nodes != nil || !errors.As(err, new(*ArgumentError)) || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, want %s", list, err, says)
		}
	}
}

func TestConfigRefusals(t *testing.T) {
	t.Chdir(t.TempDir())
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	listen := taken.Addr().String()
	type change = func(*Config)
	cases := []struct {
		field  string
		change change
		says   string
	}{
		{"NodeID", func(c *Config) { c.NodeID, c.Dir, c.Log = 0, "", MemoryLog() }, "NodeID is 0, want a number above 0 when a Log or a Transport is given"},
		{"JoinExpect", func(c *Config) { c.JoinExpect = 3 }, "JoinExpect is 3, want 0 without Join, or the addresses of the nodes in Join"},
		{"JoinExpect", func(c *Config) { c.Join, c.JoinExpect = []string{listen}, 65 }, "JoinExpect is 65, want 0 to 64"},
		{"JoinAsLearner", func(c *Config) { c.JoinAsLearner = true }, "JoinAsLearner is true, want false without Join, or the addresses of the nodes in Join"},
		{"Join", func(c *Config) { c.Join = []string{listen, "10.0.0.1"} }, "Join is 10.0.0.1, want host:port for each member, such as 10.0.0.1:7001"},
		{"Join", func(c *Config) { c.Join, c.Dir, c.Log = []string{listen}, "", MemoryLog() },
			"Join is [" + listen + "], want none when a Log is given: joining needs Dir"},
		{"ClusterID", func(c *Config) { c.ClusterID = "" }, `ClusterID is "", want a name of 1 to 64 bytes`},
		{"ClusterID", func(c *Config) { c.ClusterID = strings.Repeat("x", 65) },
			"ClusterID is " + strings.Repeat("x", 65) + ", want a name of 1 to 64 bytes"},
		{"ClusterID", func(c *Config) { c.ClusterID = strings.Repeat("\x1b", 100<<20) },
			`ClusterID is "` + strings.Repeat(`\x1b`, 100) + `"... (104857600 bytes), want a name of 1 to 64 bytes`},
		{"Dir", func(c *Config) { c.Dir = "" }, `Dir is "", want a directory, or a Log`},
		{"Dir", func(c *Config) { c.Log = MemoryLog() }, `Dir is data, want "" when a Log is given`},
		{"Listen", func(c *Config) { c.Listen = "" }, `Listen is "", want host:port, or a Listener or a Transport`},
		{"Advertise", func(c *Config) { c.Advertise = "0.0.0.0:7001" },
			"Advertise is 0.0.0.0:7001, want the host:port at which other nodes reach this one, such as 10.0.0.1:7001"},
		{"MemberData", func(c *Config) { c.MemberData = strings.Repeat("x", 256) }, "MemberData is 256 bytes, want at most 255"},
		{"Listener", func(c *Config) {
			c.Listen, c.Listener, c.Transport = "", taken, netio.NewNetwork().Transport(1, "c", Incarnation{1})
		},
			"Listener is set, want nil when a Transport is given, which makes its connections itself"},
		{"Dial", func(c *Config) {
			c.Listen, c.Transport = "", netio.NewNetwork().Transport(1, "c", Incarnation{1})
			c.Dial = func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
		}, "Dial is set, want nil when a Transport is given, which makes its connections itself"},
		{"PeerAddress", func(c *Config) {
			c.Listen, c.Transport = "", netio.NewNetwork().Transport(1, "c", codec.Incarnation{1})
			c.PeerAddress = func(context.Context, codec.NodeID) string { return "" }
		}, `PeerAddress is set, want nil when a Transport is given, which finds peers itself`},
		{"Listen", func(c *Config) { c.Transport = netio.NewNetwork().Transport(1, "c", codec.Incarnation{1}) },
			"Listen is " + listen + `, want "" when a Transport is given`},
		{"Compression", func(c *Config) { c.Compression = 3 }, "Compression is Compression(3), want none, s2 or zstd"},
		{"Compare", func(c *Config) { c.Compare = 7 }, "Compare is Comparison(7), want CompareOff, CompareResults or CompareDigests"},
		{"ProtocolLevel", func(c *Config) { c.ProtocolLevel = 7 }, "ProtocolLevel is 7, want 6, or 0 for the highest"},
		{"ProtocolLevel", func(c *Config) { c.ProtocolLevel = 5 },
			"ProtocolLevel is 5, want 6, or 0 for the highest; first remove the setting from all nodes in a rolling restart of version 0.19"},
		{"ElectionTimeoutMin", func(c *Config) { c.ElectionTimeoutMin = -1 }, "ElectionTimeoutMin is -1ns, want a duration above 0"},
		{"ElectionTimeoutMax", func(c *Config) { c.ElectionTimeoutMax = time.Second },
			"ElectionTimeoutMax is 1s, want more than ElectionTimeoutMin, 1s"},
		{"ElectionTimeoutMax", func(c *Config) { c.ElectionTimeoutMax = -time.Second },
			"ElectionTimeoutMax is -1s, want more than ElectionTimeoutMin, 1s"},
		{"ElectionTimeoutMax", func(c *Config) { c.ElectionTimeoutMax = 24*time.Hour + 1 },
			"ElectionTimeoutMax is 24h0m0.000000001s, want at most 24h0m0s"},
		{"DiskStallTimeout", func(c *Config) { c.DiskStallTimeout = 24*time.Hour + 1 },
			"DiskStallTimeout is 24h0m0.000000001s, want at most 24h0m0s, or below 0 for no limit"},
		{"HeartbeatInterval", func(c *Config) { c.HeartbeatInterval = math.MaxInt64 },
			"HeartbeatInterval is 2562047h47m16.854775807s, want above 0 and at most half of ElectionTimeoutMin, 1s"},
		{"HeartbeatInterval", func(c *Config) { c.HeartbeatInterval = 501 * time.Millisecond },
			"HeartbeatInterval is 501ms, want above 0 and at most half of ElectionTimeoutMin, 1s"},
		{"LogLevels", func(c *Config) { c.LogLevels = map[Component]slog.Leveler{"disk": slog.LevelInfo} },
			"LogLevels is disk, want the name of a component: consensus, log, network, snapshots, state-machine or api"},
		{"LogLevels", func(c *Config) { c.LogLevels = map[Component]slog.Leveler{ComponentLog: nil} },
			"LogLevels is log with a nil level, want a level, or no entry"},
		{"HeartbeatInterval", func(c *Config) { c.HeartbeatInterval = -1 },
			"HeartbeatInterval is -1ns, want above 0 and at most half of ElectionTimeoutMin, 1s"},
		{"SnapshotDir", func(c *Config) { c.SnapshotFS = vfs.NewMem() }, `SnapshotDir is "", want a directory in SnapshotFS`},
		{"SnapshotCompression", func(c *Config) { c.SnapshotCompression = codec.CompressionS2 }, "SnapshotCompression is s2, want none or zstd"},
		{"SnapshotBytesPerSecond", func(c *Config) { c.SnapshotBytesPerSecond = 1023 },
			"SnapshotBytesPerSecond is 1023, want 1024 or more, or below 0 for no limit"},
		{"SnapshotReadBytesPerSecond", func(c *Config) { c.SnapshotReadBytesPerSecond = 1023 },
			"SnapshotReadBytesPerSecond is 1023, want 1024 or more, or below 0 for no limit"},
		{"SnapshotWriteBytesPerSecond", func(c *Config) { c.SnapshotWriteBytesPerSecond = 1023 },
			"SnapshotWriteBytesPerSecond is 1023, want 1024 or more, or below 0 for no limit"},
		{"Snapshot.Interval", func(c *Config) { c.Snapshot.Interval = -1 }, "Snapshot.Interval is -1ns, want a duration above 0, or 0 for none"},
		{"ClockDriftMax", func(c *Config) { c.ClockDriftMax = 5 }, "ClockDriftMax is 5, want 0 without LeaseReads"},
		{"ClockDriftMax", func(c *Config) { c.LeaseReads, c.ClockDriftMax = true, 500_000 }, "ClockDriftMax is 500000, want 1 to 499999 parts per million"},
		{"EventLoops", func(c *Config) {
			c.Listen, c.Transport, c.EventLoops = "", netio.NewNetwork().Transport(1, "c", codec.Incarnation{1}), 1
		},
			"EventLoops is 1, want 0 when a Transport is given, which reads its connections itself"},
		{"TLS", func(c *Config) {
			c.Listen, c.Transport, c.TLS = "", netio.NewNetwork().Transport(1, "c", codec.Incarnation{1}), &TLS{}
		},
			"TLS is set, want nil when a Transport is given, which secures its connections itself"},
		{"CallsMax", func(c *Config) { c.CallsMax = -1 }, "CallsMax is -1, want a number above 0, or 0 for no limit"},
		{"ForwardTimeout", func(c *Config) { c.ForwardTimeout = -time.Second }, "ForwardTimeout is -1s, want a duration above 0"},
		{"WALBackend", func(c *Config) { c.WALBackend = "raft-wal" }, "WALBackend is raft-wal, want direct or tidwall"},
		{"WALWrites", func(c *Config) { c.WALWrites = "mmap" }, "WALWrites is mmap, want auto, direct, buffered or no-io-uring"},
		{"StageInterval", func(c *Config) { c.StageInterval = time.Second }, "StageInterval is 1s, want 0 without Stages"},
		{"StageInterval", func(c *Config) { c.Stages, c.StageInterval = func(StageTime) {}, -1 }, "StageInterval is -1ns, want a duration above 0"},
		{"EntryTime", func(c *Config) { c.EntryTime = time.Microsecond }, "EntryTime is 1µs, want 1ms or more, or 0 for no time"},
		{"CloseTimeout", func(c *Config) { c.CloseTimeout = -time.Second }, "CloseTimeout is -1s, want a duration above 0"},
	}
	for field, limits := range map[string][2]int{
		"ProposalBytesMax": {1, codec.FrameBodyMax / 2}, "FrameBytesMax": {1, codec.FrameBodyMax / 2},
		"WindowFramesMax": {1, 1 << 20}, "WindowBytesMax": {1, 1 << 30}, "IntakeBytesMax": {1, queueBytesLimit},
		"UnappliedBytesMax": {1, queueBytesLimit}, "ReceiveBytesMax": {64 << 10, queueBytesLimit}, "RecentBytesMax": {1, queueBytesLimit},
		"SegmentBytes": {4 << 10, 1 << 30}, "SnapshotsKept": {1, 1000}, "SnapshotChunkBytes": {1 << 10, 1 << 20},
		"SnapshotWindowBytes": {256 << 10, 1 << 30}, "SnapshotsSentMax": {1, codec.MembershipNodesMax},
		"PreparedBytes": {0, 256 << 20}, "EventLoops": {0, 64}, "ForwardBytesMax": {1, queueBytesLimit}, "SessionsMax": {1, 1 << 20}, "SessionBytesMax": {1, 1 << 30},
	} {
		for _, value := range []int{-1, limits[1] + 1} {
			cases = append(cases, struct {
				field  string
				change change
				says   string
			}{field, func(c *Config) { reflect.ValueOf(c).Elem().FieldByName(field).SetInt(int64(value)) },
				fmt.Sprintf("%s is %d, want %d to %d", field, value, limits[0], limits[1])})
		}
	}
	tested := map[string]bool{}
	for _, tt := range cases {
		cfg := Config{NodeID: 1, ClusterID: "c", Dir: "data", Listen: listen}
		tt.change(&cfg)
		node, err := Open(cfg, idle{})
		if err == nil {
			node.Close()
		}
		imported := Import(cfg, "export", codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1}))
		for call, err := range map[string]error{"Open": err, "Import": imported} {
			var refused *ConfigError
			if !errors.As(err, &refused) || refused.Field != tt.field || err.Error() != "config: "+tt.says {
				t.Errorf("%s: %s says %q, want %q", tt.field, call, fmt.Sprint(err), "config: "+tt.says)
			}
		}
		mustBeUntouched(t, tt.field)
		field, _, _ := strings.Cut(tt.field, ".")
		tested[field] = true
	}
	// Every field has a range, but for those that take any value.
	anything := map[string]bool{"Insecure": true, "Log": true, "Transport": true, "Seed": true, "Logger": true,
		"Switches": true, "NoLeaderRestore": true, "NoAdaptiveAdmission": true, "Clock": true, "AllowLogReversion": true, "Witness": true,
		"Keep": true, "RuleVersionMax": true, "SnapshotFS": true, "LeaseReads": true, "Stages": true, "SyncTime": true, "ApplyTime": true, "Observers": true, "SpareBytes": true, "NoTransferOnClose": true,
		"hidden": true, "windowInBytes": true, "generatedID": true}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Config]()) {
		if !anything[f.Name] && hasRange(f) {
			continue
		}
		if tested[f.Name] == anything[f.Name] {
			t.Errorf("field %s: tested %v, takes anything %v", f.Name, tested[f.Name], anything[f.Name])
		}
	}
}

// mustBeUntouched fails if the current directory has any files.
func mustBeUntouched(t *testing.T, by string) {
	t.Helper()
	if names, err := os.ReadDir("."); err != nil || len(names) > 0 {
		t.Fatalf("%s: a refused configuration left %v, %v", by, names, err)
	}
}

// TestListenIsLookedAtFirst: an invalid address, or one that requires Insecure, is rejected before
// a log is created, and a given log is closed.
func TestListenIsLookedAtFirst(t *testing.T) {
	t.Chdir(t.TempDir())
	for listen, insecure := range map[string]bool{
		"127.0.0.1": false, "127.0.0.1:99999": false, strings.Repeat("x", 1<<20): false, "0.0.0.0:0": true, ":0": true,
	} {
		_, err := Open(Config{NodeID: 1, ClusterID: "c", Dir: "data", SnapshotDir: "snapshots", Listen: listen}, idle{})
		if errors.Is(err, netio.ErrInsecure) != insecure || errors.As(err, new(*ConfigError)) == insecure || len(err.Error()) > 1100 {
			t.Errorf("Listen %.20q: %.2000v", listen, err)
		}
		mustBeUntouched(t, "Listen")
	}
	for listen, want := range map[string]string{
		"127.0.0.1":       "config: Listen is 127.0.0.1, want host:port",
		"127.0.0.1:99999": "config: Listen is 127.0.0.1:99999, want a port from 0 to 65535, or the name of a service",
	} {
		_, err := Open(Config{NodeID: 1, ClusterID: "c", Dir: "data", Listen: listen}, idle{})
		if refused := new(ConfigError); !errors.As(err, &refused) || err.Error() != want {
			t.Errorf("Listen %q: %v, want %s", listen, err, want)
		}
	}
	log := &closingLog{Log: MemoryLog()}
	if _, err := Open(Config{NodeID: 1, ClusterID: "c", Log: log, Listen: "nowhere"}, idle{}); !errors.As(err, new(*ConfigError)) || !log.closed {
		t.Errorf("%v, and the log was closed: %t", err, log.closed)
	}
}

type closingLog struct {
	Log
	closed bool
}

func (l *closingLog) Close() error {
	l.closed = true
	return l.Log.Close()
}

func TestStateMachineIsRequiredUnlessWitness(t *testing.T) {
	t.Parallel()
	cfg := Config{NodeID: 1, ClusterID: "c", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	_, err := Open(cfg, nil)
	if want := "config: StateMachine is nil, want a state machine, or Witness set"; err == nil || err.Error() != want {
		t.Errorf("Open says %v, want %q", err, want)
	}
	cfg.Witness = true
	_, err = Open(cfg, idle{})
	if want := "config: StateMachine is engine.idle, want nil for a witness, which has no state"; err == nil || err.Error() != want {
		t.Errorf("Open says %v, want %q", err, want)
	}
}

func TestConsensusConfig(t *testing.T) {
	t.Parallel()
	cfg, err := Config{NodeID: 7, ClusterID: "c", Dir: "data", Listen: "127.0.0.1:0", Seed: 3}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	want := consensus.Config{
		Node: 7, Group: live.LoneGroup, ElectionTimeoutMin: time.Second, ElectionTimeoutMax: 2 * time.Second, HeartbeatInterval: 50 * time.Millisecond,
		WindowBytesMax: 16 << 20, WindowFramesMax: 1024, WindowInBytes: true, DiskStallTimeout: 5 * time.Second, RestoreLeader: true, Seed: 3,
	}
	got := cfg.consensus(live.LoneGroup)
	if again := cfg.consensus(live.LoneGroup); got.Life == again.Life {
		t.Errorf("two lives are both named %d", got.Life)
	}
	if age := time.Since(time.UnixMilli(got.StartMillis)); age < 0 || age > time.Hour || got.TermStep < 1 || got.TermStep > consensus.TermStepMax {
		t.Errorf("the terms begin at %d, with steps of %d", got.StartMillis, got.TermStep)
	}
	if got.Life, got.StartMillis, got.TermStep = 0, 0, 0; got != want {
		t.Errorf("by default %+v, want %+v", got, want)
	}
	cfg.DiskStallTimeout, cfg.NoLeaderRestore, cfg.AllowLogReversion = -1, true, true
	cfg.Switches = Switches{NoElections: true, NoHeartbeats: true, NoPreVote: true}
	want.DiskStallTimeout, want.RestoreLeader, want.AllowLogReversion, want.Switches = 0, false, true, cfg.Switches
	cfg.LeaseReads, cfg.ClockDriftMax, want.LeaseReads, want.ClockDriftMax = true, 7, true, 7
	got = cfg.consensus(live.LoneGroup)
	if got.Life, got.StartMillis, got.TermStep = 0, 0, 0; got != want {
		t.Errorf("with everything changed %+v, want %+v", got, want)
	}
	if again, other := cfg.consensus(2), cfg.consensus(3); again.Group != 2 || again.Seed != cfg.consensus(2).Seed || again.Seed == want.Seed || again.Seed == other.Seed {
		t.Errorf("groups 2 and 3 have seeds %d and %d, want their own", again.Seed, other.Seed)
	}
}

func TestDefaultsAreInRange(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{0, 100 * time.Millisecond, 5 * time.Second} {
		cfg, err := Config{NodeID: 1, ClusterID: "c", Dir: "data", Listen: "127.0.0.1:0", ElectionTimeoutMin: timeout}.withDefaults()
		if err != nil {
			t.Errorf("ElectionTimeoutMin %v: %v", timeout, err)
		}
		if cfg.Seed == 0 || cfg.Logger == nil {
			t.Errorf("seed %d, logger %v", cfg.Seed, cfg.Logger)
		}
	}
}

func TestErrorTexts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err  error
		want string
	}{
		{&NotLeaderError{Node: 2}, "node 2 is not the leader and knows of no leader"},
		{&NotLeaderError{Node: 2, Leader: codec.Node{ID: 3, Address: "10.0.0.3:7000"}},
			`node 2 is not the leader; node 3 at "10.0.0.3:7000" is`},
		{&IncarnationError{Node: 4, Seen: codec.Incarnation{0: 0xab}, Got: codec.Incarnation{15: 0xcd}},
			"node 4 has incarnation 000000000000000000000000000000cd, want ab000000000000000000000000000000; open it with its original data directory, or add it under a new ID"},
		{&StagedError{LogID: codec.LogID{Leader: codec.LeaderID{Term: 2, Node: 1}, Index: 9}, Learners: []codec.NodeID{4, 5}, Cause: context.Canceled},
			"nodes [4 5] were added as learners by entry T2-N1-9 and are not voters yet; repeat the call to continue, or remove them: context canceled"},
		{&TransferError{Target: 3, Leader: 2}, "leadership was not transferred to node 3: node 2 leads"},
		{&TransferError{Cause: context.DeadlineExceeded}, "leadership was not transferred to another node: no leader is known: context deadline exceeded"},
		{&WitnessError{Node: 3, Opened: true, LogID: codec.LogID{Index: 1}},
			"node 3 is an ordinary member in the membership at T0-N0-1, but was opened as a witness; set Config.Witness to false"},
	} {
		if got := tt.err.Error(); got != tt.want {
			t.Errorf("%T says %q, want %q", tt.err, got, tt.want)
		}
	}
}

// idle is a state machine that does nothing.
type idle struct{}

func (idle) Apply([]Entry, []Result) error { return nil }

type ticking struct{ idle }

func (ticking) Tick(Entry) error { return nil }

// TestTickerNeedsEntryTime: without it, deadlines would never pass.
func TestTickerNeedsEntryTime(t *testing.T) {
	t.Parallel()
	cfg := Config{NodeID: 1, ClusterID: "c", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	const want = "config: EntryTime is 0s, want a duration such as 1s, since engine.ticking is a Ticker, or -1 until all nodes run this version"
	_, err := Open(cfg, ticking{})
	if refused := new(ConfigError); !errors.As(err, &refused) || refused.Field != "EntryTime" || err.Error() != want {
		t.Errorf("Open says %v, want %q", err, want)
	}
	host, err := OpenHost(HostConfig{Config: cfg})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	if _, err := host.Open(1, GroupConfig{}, ticking{}); err == nil || err.Error() != "group 1: "+want {
		t.Errorf("Host.Open says %v, want %q", err, want)
	}
}

func TestConfigSharesNothingWithTheCaller(t *testing.T) {
	given := Config{
		NodeID: 1, ClusterID: "c", Dir: "data", Listen: "127.0.0.1:7001", Join: []string{"127.0.0.1:7002"},
		Observers: []func(string, NodeID) Observer{func(string, NodeID) Observer { return Observer{} }},
		LogLevels: map[Component]slog.Leveler{ComponentLog: slog.LevelWarn},
	}
	kept, err := given.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	clear(given.Join)
	clear(given.Observers)
	clear(given.LogLevels)
	if kept.Join[0] == "" || kept.Observers[0] == nil || len(kept.LogLevels) == 0 {
		t.Errorf("the caller's changes show in Join %q, Observers %v or LogLevels %v", kept.Join, kept.Observers, kept.LogLevels)
	}
}

// hasRange reports whether the table of settings refuses an extreme value of a number.
func hasRange(f reflect.StructField) bool {
	return slices.ContainsFunc([]int64{-1, math.MaxInt}, func(value int64) bool {
		var c Config
		field := reflect.ValueOf(&c).Elem().FieldByIndex(f.Index)
		if !field.CanInt() {
			return false
		}
		field.SetInt(value)
		refused, ok := errors.AsType[*ConfigError](c.applyTable())
		return ok && refused.Field == f.Name
	})
}
