package lint

import (
	"io/fs"
	"os"
	"slices"
	"sync"
	"testing"
)

// These are the rules for the code of this module. A rule applies to a subtree, so it also covers
// packages that are added later. Each exception has a reason, and an unnecessary one fails.

// belowEngine is the layers on which the engine is built.
var belowEngine = []string{"codec/...", "internal/...", "netio/...", "pipeline", "wal/..."}

// withLowerLayers returns the patterns and those of belowEngine.
func withLowerLayers(patterns ...string) []string { return slices.Concat(patterns, belowEngine) }

// mayImport says which packages of this module each subtree may import, in tests too. "x/..." means
// x and everything below it. The narrowest match counts, and "!x" takes x out again. All packages may
// also import internal/fate, and all tests internal/testenv.
var mayImport = map[string][]string{
	".": {},

	// The lowest layer.
	"codec/...":      {"internal/brief", "internal/sealing"},
	"codec/contract": {"codec", "internal/brief", "internal/cause"},
	"internal/...":   {"codec/...", "internal/..."},

	// The hot path. None of the three imports another.
	"netio/...":   {"codec/...", "internal/...", "netio/..."},
	"pipeline":    {"codec/...", "internal/...", "pipeline"},
	"wal/...":     {"codec/...", "internal/...", "wal/..."},
	"wal/vfs/...": {"internal/datadir", "internal/errno", "wal/vfs"},

	// The parts of the engine.
	"engine/internal/...":          withLowerLayers("engine/consensus", "engine/internal/...", "!engine/internal/simulation/..."),
	"engine/internal/shipment/...": {"codec/...", "wal/..."},

	// Its pure parts, which must not reach a clock or a goroutine through another package.
	"engine/consensus/...":        {"codec/...", "engine/internal/inflight", "internal/blocks", "internal/origin"},
	"engine/internal/control/...": {"codec/..."},
	"engine/internal/join":        {"codec/..."},
	"engine/internal/peers/...": {"codec/...", "engine/consensus", "engine/internal/control", "engine/internal/event",
		"engine/internal/identity", "internal/blocks", "internal/origin"},
	"engine/internal/admission/...": {"codec/...", "engine/consensus", "pipeline"},
	"engine/internal/replica/...": {"codec/...", "engine/consensus", "engine/internal/admission", "engine/internal/control", "engine/internal/event",
		"engine/internal/identity", "engine/internal/inflight", "engine/internal/peers", "internal/blocks", "internal/brief", "internal/cause", "internal/futile", "internal/origin", "internal/session", "internal/share", "pipeline", "wal"},
	"engine/internal/snapshots/...": {"codec/...", "engine/consensus", "engine/internal/control", "engine/internal/event",
		"engine/internal/peers", "engine/internal/replica", "engine/internal/slots", "engine/internal/shipment",
		"internal/datadir", "internal/errno", "internal/origin", "internal/progress", "internal/session", "pipeline", "wal/..."},

	// The engine, and the simulator, which takes its place.
	"engine":                         withLowerLayers("engine/consensus", "engine/internal/...", "!engine/internal/simulation/...", "engine/storagetest"),
	"engine/internal/simulation/...": {"codec/...", "engine/consensus", "engine/internal/...", "internal/errno", "internal/origin", "internal/session", "pipeline", "wal/..."},
	"engine/storagetest/...":         {"codec/...", "engine/internal/simulation", "pipeline", "wal/..."},

	// Packages on top of the engine use its exported API.
	"engine/...":                  withLowerLayers("engine", "engine/consensus"),
	"engine/millrace/...":         withLowerLayers("engine", "engine/admin", "engine/internal/offline"),
	"engine/internal/testbed/...": withLowerLayers("engine"),
	"engine/tests/...":            withLowerLayers("engine/..."),
	"internal/scenes":             {"engine", "internal/release", "internal/site"},
	"internal/door":               {"wal/vfs"},
	"internal/site":               {"codec/...", "engine", "wal/..."},
	"examples/...":                withLowerLayers("engine", "engine/admin", "engine/health", "engine/metrics", "engine/storagetest"),
	"examples/events/...":         withLowerLayers("engine", "engine/admin", "engine/storagetest", "examples/events/..."),
	"examples/ledger/...":         withLowerLayers("engine", "engine/admin", "engine/metrics", "engine/storagetest", "examples/ledger/..."),
	"examples/ledger/bench":       {"cluster_benchmark/workload", "engine", "examples/ledger/accounts"},

	// The benchmark suite. Programs import only its package workload, which must not link
	// the rest.
	"cluster_benchmark/workload":         {"cluster_benchmark/own", "codec/...", "internal/charset"},
	"cluster_benchmark/own":              {"codec/...", "internal/brief"},
	"cluster_benchmark/...":              withLowerLayers("cluster_benchmark/...", "engine/...", "profiles"),
	"cluster_benchmark/peers/events/...": withLowerLayers("cluster_benchmark/...", "engine", "examples/events/..."),
	"profiles/...":                       {"internal/builtin"},
}

// pureLayer is the code that is a function of its inputs, so that the simulator can replay it.
var pureLayer = layer{
	name:     "pureLayer",
	subtrees: []string{"engine/consensus", "engine/internal"},
	except: map[string]string{
		"engine/internal/client":      "retries the calls of programs",
		"engine/internal/live":        "runs members in real time",
		"engine/internal/clock":       "reads the clocks",
		"engine/internal/event":       "passes events to other goroutines",
		"engine/internal/host":        "runs the members of a host on goroutines",
		"engine/internal/identity":    "is shared by the groups of a host, under a lock",
		"engine/internal/join/search": "asks other nodes over the network",
		"engine/internal/nearmiss":    "looks at the types of programs by reflection",
		"engine/internal/node":        "runs a member on a goroutine",
		"engine/internal/offline":     "reads and writes the files of stopped nodes",
		"engine/internal/optional":    "names methods of logs and transports",
		"engine/internal/repair":      "moves files",
		"engine/internal/shipment":    "sends and receives files",
		"engine/internal/simulation":  "runs the pure code, and prints what it finds",
		"engine/internal/slots":       "is shared by the groups of a host, under a lock",
		"engine/internal/space":       "deletes files",
		"engine/internal/storage":     "owns the files of a process",
		"engine/internal/testbed":     "starts real nodes for tests",
		"engine/internal/watch":       "lets other goroutines wait",
	},
}

// pureImports lists the packages outside this module that a subtree of the pure layer may import.
// All matches count.
var pureImports = map[string][]string{
	"engine/...": {"bytes", "cmp", "container/heap", "encoding/binary", "encoding/json", "errors", "fmt", "hash/fnv", "maps", "math",
		"math/bits", "math/rand/v2", "slices", "sort", "strconv", "strings", "time"},
	"engine/internal/replica/...": {"context"}, // for proposals that are never withdrawn
	// Its jobs run outside the member's rounds, on a file system that is passed in.
	"engine/internal/snapshots/...": {"bufio", "context", "crypto/sha256", "hash", "io", "io/fs", "log/slog", "os", "path/filepath",
		"sync/atomic", "golang.org/x/time/rate"},
}

// pureNames restricts some of those packages to names whose results depend only on their arguments.
var pureNames = map[string][]string{
	"context":      {"Background", "CancelCauseFunc", "Cause", "Context", "WithCancelCause"},
	"os":           {"O_CREATE", "O_RDWR", "O_TRUNC"}, // for the file system passed in
	"time":         {"Duration", "Nanosecond", "Microsecond", "Millisecond", "Second", "Minute", "Hour"},
	"math/rand/v2": {"New", "NewPCG", "NewChaCha8", "Rand", "PCG", "ChaCha8", "Source"},
	"fmt":          {"Errorf", "Sprint", "Sprintf", "Sprintln", "Append", "Appendf", "Appendln", "Stringer", "Formatter", "State", "Fprintf", "Fprint"},
}

// aboveCore is the code that must not call the Step of a consensus.Core.
var aboveCore = layer{
	name:     "aboveCore",
	subtrees: []string{"."},
	except: map[string]string{
		"engine/internal/replica":            "owns the core",
		"engine/internal/offline/stopped.go": "reads the state of a stopped node, which has no replica",
	},
}

// portableErrors is the code that must recognize system errors through internal/errno.
var portableErrors = layer{name: "portableErrors", subtrees: []string{"."}}

// forPrograms lists the packages that programs are meant to import. Any other package that they
// could import says in its first sentence that it is not for them.
var forPrograms = []string{
	".", "cluster_benchmark/workload", "codec", "codec/contract", "engine", "engine/admin", "engine/consensus", "engine/health", "engine/metrics",
	"engine/storagetest", "engine/tracing", "examples/events/pebblestate", "examples/ledger/client", "examples/ledger/ledgerpb",
	"netio", "wal", "wal/vfs",
}

// sleepFiles lists the test files that may sleep, because they poll something without an event.
var sleepFiles = map[string]string{
	"cluster_benchmark/meter/meter_linux_test.go":         "stops another process for a time, which is the input of the test",
	"engine/internal/host/yield_test.go":                  "yields that take their time, in virtual time",
	"engine/internal/host/workers_test.go":                "rounds that take their time, in virtual time",
	"cluster_benchmark/chaos/testbed/testbed_test.go":     "looks whether another process listens, and whether a link was in use",
	"cluster_benchmark/chaos/testbed/whole_linux_test.go": "looks whether a thread of another process waits for its disk",
	"engine/example_class_test.go":                        "shows the loop of a program, which rests between two attempts",
	"engine/example_port_test.go":                         "shows a server, which pauses after a failed Accept",
	"engine/example_server_test.go":                       "shows a server, which pauses after a failed Accept",
	"engine/example_timeout_test.go":                      "shows the loop of a program, which rests between two attempts",
	"engine/timeout_test.go":                              "helpers of tests in virtual time",
	"engine/tests/hosts/cost_test.go":                     "measures groups at rest, only with a flag",
	"engine/tests/hosts/scale_test.go":                    "a benchmark of groups at rest",
	"engine/tests/writes/distance_bench_test.go":          "a benchmark whose proposals take their time",
	"engine/tests/writes/alike_test.go":                   "the situations of a table, in virtual time",
	"engine/tests/writes/close_slow_test.go":              "a state machine that takes its time, in virtual time",
	"engine/tests/lifetime/life_test.go":                  "lets weeks pass, in virtual time",
	"engine/tests/snapshots/rules_test.go":                "waits for records of results, in virtual time",
	"engine/tests/snapshots/large_test.go":                "waits for elections, in virtual time",
	"engine/tests/snapshots/reboot_test.go":               "keeps a node away for minutes, in virtual time",
	"engine/tests/snapshots/copies_test.go":               "waits for elections, in virtual time",
	"engine/tests/sites/shards_test.go":                   "a state machine that takes its time, in virtual time",
	"engine/tests/sites/capacity_test.go":                 "changes a site under load, in virtual time",
	"engine/tests/sites/scenario_test.go":                 "changes a site under load, in virtual time",
	"engine/tests/sites/clients_test.go":                  "gathers calls into bursts, in virtual time",
	"engine/tests/writes/forward_batch_test.go":           "lets a window shrink, in virtual time",
	"engine/tests/sites/cost_test.go":                     "watches a peer catch up, in virtual time",
	"engine/tests/writes/handover_test.go":                "lets a leadership age, in virtual time",
	"engine/tests/writes/overload_test.go":                "clients that arrive at a fixed rate, in virtual time",
	"engine/tests/writes/window_test.go":                  "syncs that take their time, in virtual time",
	"engine/internal/join/search/shared_test.go":          "answers that take their time, in virtual time",
	"engine/tests/hosts/snapshot_test.go":                 "a state machine that takes its time, in virtual time",
	"engine/tests/membership/membership_test.go":          "clients that pause, so that virtual time passes",
	"engine/tests/membership/handover_test.go":            "clients that pause, so that virtual time passes",
	"examples/events/cluster_test.go":                     "repeats HTTP requests, as a client does while no node leads",
	"examples/events/counter/main_test.go":                "repeats HTTP requests until the service listens and a node leads",
	"examples/kv/guard_test.go":                           "leaves connections idle, in virtual time",
	"pipeline/pace_test.go":                               "a state machine that takes its time, in virtual time",
	"engine/tests/observability/long_start_test.go":       "a state machine that takes its time, in virtual time",
	"wal/scan_test.go":                                    "a disk that takes its time, in virtual time",
	"engine/host_budgets_test.go":                         "lets writes pile up, in virtual time",
	"engine/tests/membership/lost_disk_delays_test.go":    "waits between the dials of a peer, in virtual time",
	"engine/tests/crash/load_test.go":                     "rests between puts, which are part of the load, and looks for a leader among nodes that are exchanged meanwhile",
}

// quietErrors lists the calls in wal whose error doesn't matter for durability, with the reason.
var quietErrors = map[string]string{
	"wal/tidwall.go: a.batch.Write":       "returns nothing: it fills a batch in memory",
	"wal/reader.go: s.file.Close":         "closes a file that was only read",
	"wal/salvage.go: f.Close":             "closes a file that was only read",
	"wal/reclaim.go: r.walker.file.Close": "closes a file that was only read",

	"wal/snapshot/export.go: r.Close":   "closes a file that was only read",
	"wal/snapshot/store.go: f.Close":    "closes a file that was only read",
	"wal/snapshot/walk.go: w.sha.Write": "a hash takes everything",
	"wal/vfs/vfs.go: f.Close":           "closes a file that was only read",
}

// root is the module's root folder. All paths in this package are relative to it.
var root = os.DirFS("../..")

// parseModule parses the module once for all rules.
var parseModule = sync.OnceValues(func() (*tree, error) { return loadTree(root) })

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := fs.ReadFile(root, path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func module(t *testing.T) *tree {
	t.Helper()
	h, err := parseModule()
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func report(t *testing.T, problems []string) {
	t.Helper()
	for _, p := range problems {
		t.Error(p)
	}
}

func TestImportGraph(t *testing.T)               { report(t, checkImports(module(t), mayImport)) }
func TestPurity(t *testing.T)                    { report(t, pureLayer.check(module(t), checkPurity, checkMapOrder)) }
func TestOnlyReplicasStep(t *testing.T)          { report(t, aboveCore.check(module(t), checkSteps)) }
func TestErrnosAreTranslated(t *testing.T)       { report(t, portableErrors.check(module(t), checkErrnos)) }
func TestPackagesNameTheirAudience(t *testing.T) { report(t, checkAudience(module(t), forPrograms)) }
func TestNamedFilesExist(t *testing.T)           { report(t, checkFileNames(module(t))) }
func TestGoStatements(t *testing.T)              { report(t, checkGoStatements(module(t))) }
func TestNoSleepInTests(t *testing.T)            { report(t, checkSleeps(module(t), sleepFiles)) }
func TestPanicsAreBugs(t *testing.T)             { report(t, checkPanics(module(t))) }
func TestLogErrorsAreUsed(t *testing.T)          { report(t, checkIgnoredErrors(module(t), "wal", quietErrors)) }
func TestNoEnvironment(t *testing.T) {
	report(t, checkEnvironment(module(t), "codec", "pipeline", "wal", "netio", "engine"))
}
func TestLogKeys(t *testing.T) {
	report(t, checkLogKeys(module(t), readText(t, "engine/logging.go"), "codec", "internal", "pipeline", "wal", "netio", "engine"))
}
