package lint

import (
	"io/fs"
	"os"
	"sync"
	"testing"
)

// Rules for the code of this module, with their exceptions. Each exception has a reason, and an unnecessary one
// fails, so the lists only shrink.

// mayImport lists the folders of this module that each folder may import: "x/..." means x and everything below it.
// The longest match counts. Every folder needs an entry.
var mayImport = map[string][]string{
	".":                           {"internal/loopback"},
	"internal/blocks":             {},
	"internal/brief":              {},
	"internal/datadir":            {},
	"internal/logging":            {"codec"},
	"internal/lint":               {},
	"internal/leaks":              {},
	"internal/loopback":           {},
	"internal/loopdisk":           {"internal/loopdisk/disktest"}, // in its own tests
	"internal/loopdisk/disktest":  {"internal/loopdisk"},
	"internal/share":              {},
	"internal/trust":              {"codec", "internal/brief"},
	"codec":                       {"internal/brief"},
	"pipeline":                    {"codec", "internal/leaks", "internal/share", "pipeline/session"},
	"pipeline/session":            {"codec"},
	"wal":                         {"codec", "internal/...", "wal/..."},
	"wal/vfs":                     {},
	"wal/internal/retryfs":        {"wal/vfs"},
	"wal/snapshot":                {"codec", "internal/brief", "internal/logging", "wal/internal/retryfs", "wal/vfs"},
	"netio":                       {"codec", "internal/brief", "internal/leaks", "internal/logging", "internal/loopback", "internal/trust"},
	"engine/consensus":            {"codec", "internal/blocks"},
	"engine/simulation":           {"codec", "engine/consensus", "engine/internal/...", "engine/shipment", "pipeline/...", "wal/..."},
	"engine/internal/clock":       {"engine/consensus"},
	"engine/internal/event":       {"codec", "engine/consensus", "pipeline"},
	"engine/internal/fault":       {"codec", "internal/brief", "netio"},
	"engine/internal/host":        {"codec", "engine/internal/control", "engine/internal/identity", "engine/internal/replica", "internal/share", "pipeline", "wal"},
	"engine/internal/join":        {"codec"},
	"engine/internal/join/search": {"codec", "engine/consensus", "engine/internal/join", "internal/brief", "wal/vfs"},
	"engine/internal/node":        {"codec", "engine/consensus", "engine/internal/clock", "engine/internal/host", "engine/internal/replica", "internal/share", "pipeline"},
	"engine/internal/offline":     {"codec", "engine/consensus", "engine/internal/fault", "engine/internal/peers", "engine/internal/snapshots", "internal/brief", "internal/datadir", "wal/..."},
	"engine/internal/control":     {"codec"},
	"engine/internal/identity":    {"codec", "engine/consensus", "engine/internal/control", "wal"},
	"engine/internal/peers":       {"codec", "engine/consensus", "engine/internal/control", "engine/internal/event", "engine/internal/identity", "internal/blocks"},
	"engine/internal/replica":     {"codec", "engine/consensus", "engine/internal/control", "engine/internal/event", "engine/internal/identity", "engine/internal/peers", "internal/blocks", "internal/share", "pipeline/...", "wal"},
	"engine/internal/repair":      {"codec", "internal/datadir", "wal/..."},
	"engine/internal/slots":       {},
	"engine/internal/space":       {"codec", "engine/internal/repair", "internal/datadir", "wal/..."},
	"engine/internal/snapshots":   {"codec", "engine/consensus", "engine/internal/event", "engine/internal/peers", "engine/internal/replica", "engine/internal/slots", "engine/shipment", "internal/datadir", "pipeline/...", "wal/..."},
	"engine":                      {"codec", "engine/consensus", "engine/internal/...", "engine/shipment", "engine/storagetest", "internal/brief", "internal/datadir", "internal/leaks", "internal/logging", "internal/loopback", "internal/share", "internal/trust", "netio", "pipeline/...", "wal/..."},
	"engine/internal/watch":       {"engine/consensus"},
	"engine/internal/testbed":     {"codec", "engine", "internal/leaks", "internal/loopback", "netio", "pipeline", "wal/..."},
	"engine/tests/...":            {"codec", "engine/...", "internal/loopback", "internal/trust", "netio", "pipeline/...", "wal/..."},
	"engine/shipment":             {"codec", "wal/..."},
	"engine/storagetest":          {"codec", "engine/simulation", "pipeline", "wal/..."},
	"engine/admin":                {"codec", "engine", "engine/consensus", "internal/brief", "internal/leaks", "internal/loopback", "internal/trust"},
	"engine/health":               {"codec", "engine", "netio"},
	"engine/metrics":              {"codec", "engine", "internal/loopback", "netio", "wal", "wal/vfs"},
	"engine/millrace":             {"codec", "engine", "engine/admin", "engine/internal/offline", "internal/brief", "internal/datadir", "internal/leaks", "internal/loopback", "internal/trust", "pipeline/session", "wal/vfs"},
	"engine/moving":               {"codec", "engine", "internal/leaks", "internal/loopback"},
	"engine/tracing":              {"engine", "internal/leaks", "netio"},
	"engine/upgrade":              {"cluster_benchmark/cleanup", "cluster_benchmark/member", "cluster_benchmark/safety", "codec", "engine", "internal/leaks", "internal/loopback", "wal"},
	"engine/upgrade/member":       {"cluster_benchmark/member", "codec", "engine", "wal"},
	"engine/crash":                {"codec", "engine", "internal/leaks", "internal/loopback", "internal/loopdisk/...", "netio", "pipeline/...", "wal/..."},
	"profiles":                    {"internal/brief"},
	"cluster_benchmark/...":       {"cluster_benchmark/...", "codec", "engine/...", "internal/brief", "internal/leaks", "internal/loopback", "internal/loopdisk/...", "internal/trust", "netio", "pipeline", "profiles", "wal/..."},
	"examples/redis":              {"engine", "engine/admin", "engine/storagetest", "internal/leaks", "internal/loopback", "wal/..."},
	"examples/...":                {"codec", "engine", "engine/admin", "engine/health", "engine/metrics", "engine/storagetest", "internal/loopback", "internal/trust", "netio", "pipeline/...", "wal/..."},
}

// pureStd lists the standard and third-party packages that pure folders may import. pureNames restricts some of them
// to names whose results depend only on their arguments.
var pureStd = map[string][]string{
	"engine/consensus":        {"cmp", "errors", "fmt", "math", "math/bits", "math/rand/v2", "slices", "sort", "strconv", "strings", "time"},
	"engine/internal/control": {"math"},
	"engine/internal/peers":   {"errors", "fmt", "hash/fnv", "slices", "time"},
	"engine/internal/join":    {"bytes", "cmp", "encoding/binary", "encoding/json", "fmt", "hash/fnv", "slices", "time"},
	"engine/internal/replica": {"bytes", "cmp", "errors", "fmt", "hash/fnv", "maps", "math", "slices", "time"},
	"engine/internal/snapshots": {"cmp", "context", "crypto/sha256", "encoding/binary", "errors", "fmt", "hash", "io", "io/fs", "log/slog", "os", "path/filepath", "slices", "sort",
		"sync/atomic", "time", "golang.org/x/time/rate"},
}

var pureNames = map[string][]string{
	"context":      {"Background", "CancelCauseFunc", "Cause", "Context", "WithCancelCause"},
	"os":           {"O_CREATE", "O_RDWR", "O_TRUNC"}, // for the file system passed in
	"maps":         {"DeleteFunc", "Values"},
	"time":         {"Duration", "Nanosecond", "Microsecond", "Millisecond", "Second", "Minute", "Hour"},
	"math/rand/v2": {"New", "NewPCG", "NewChaCha8", "Rand", "PCG", "ChaCha8", "Source"},
	"fmt":          {"Errorf", "Sprint", "Sprintf", "Sprintln", "Append", "Appendf", "Appendln", "Stringer", "Formatter", "State", "Fprintf", "Fprint"},
}

// goFiles lists the files that start goroutines, with their purpose and end.
var goFiles = map[string]string{
	"cluster_benchmark/member/leader.go":                "asks all nodes at once, awaited",
	"cluster_benchmark/member/node.go":                  "looks when a member ends, ended with Run",
	"cluster_benchmark/chaos/operator.go":               "replaces a node while leaders crash, awaited",
	"cluster_benchmark/chaos/faults.go":                 "cuts links and mends them again, ended when the fault is healed",
	"cluster_benchmark/chaos/testbed/network.go":        "accept loops and the two directions of each connection, ended by Close",
	"cluster_benchmark/cleanup/child.go":                "waits for the end of a process, which its owner brings about",
	"cluster_benchmark/chaos/clients.go":                "the clients, ended by end",
	"cluster_benchmark/cleanup/signal.go":               "looks whether the process is there that this one works for, until that or its work ends",
	"cluster_benchmark/load/load.go":                    "the clients and their time-keeper, which end with the run",
	"cluster_benchmark/measure/disturbance.go":          "the other end of a round trip between two cores, awaited",
	"cluster_benchmark/measure/event.go":                "plays the scenario's event, ended with the measured time",
	"cluster_benchmark/measure/measure.go":              "stops the load when the run is interrupted, a call that returns at once",
	"cluster_benchmark/peers/futures.go":                "answers the puts whose caller does not wait, one per node, ended by Close",
	"cluster_benchmark/node/node.go":                    "reads changed certificates and serves metrics, ended by Close",
	"cluster_benchmark/node/requests.go":                "answers a question, awaited by Close",
	"cluster_benchmark/node/processes.go":               "looks when the standard input ends, and the process with it",
	"cluster_benchmark/node/remote.go":                  "looks for the leader until Close",
	"cluster_benchmark/peers/etcd/cluster.go":           "the drivers of the nodes, ended by Close",
	"cluster_benchmark/peers/etcd/network.go":           "the two ends of each connection, ended by Close",
	"cluster_benchmark/member/connection.go":            "reads and writes a connection, ended with it",
	"cluster_benchmark/member/server.go":                "the accept loop, and one goroutine per client and per call, ended by Close",
	"cluster_benchmark/target/ceiling.go":               "what takes and commits the writes of a ceiling, ended by Close",
	"cluster_benchmark/target/targettest/targettest.go": "callers of a target that is being closed, awaited",
	"cluster_benchmark/target/event.go":                 "a snapshot on each node at once, awaited; looks for the next leader, ended with the measured time",
	"cluster_benchmark/target/groups.go":                "a call for each Raft group at once, awaited",
	"cluster_benchmark/target/wake.go":                  "the ceiling's one consumer, ended by Close",
	"engine/admin/status.go":                            "asks several groups at the same time, awaited",
	"engine/admin/tls.go":                               "reads changed certificates, one at a time, ended when the disk answers",
	"engine/host.go":                                    "closes the groups at the same time, awaited by Close",
	"engine/host_groups.go":                             "ends the wait of Remove when the host closes, a call that returns at once, and transfers several leaderships, awaited",
	"engine/health.go":                                  "asks several groups at the same time whether they are ready, awaited by Ready",
	"engine/internal/host/timers.go":                    "calls the members that are due, a call that returns at once",
	"engine/internal/node/runner.go":                    "calls the member when its deadline comes, a call that returns at once",
	"engine/internal/host/workers.go":                   "the workers, ended by Close",
	"engine/internal/testbed/cables.go":                 "delays the packets of a node, ended by Close",
	"engine/internal/join/search/addresses.go":          "looks up names and asks at addresses at the same time, awaited",
	"engine/internal/join/search/finder.go":             "looks for members that have moved while there is no leader, ended by Stop",
	"engine/internal/join/search/joiner.go":             "asks other nodes for a place in the cluster until there is one, ended by Close",
	"engine/metrics/vitals.go":                          "asks for free space, one call at a time, ended when the operating system answers",
	"engine/millrace/cluster.go":                        "asks all nodes at once, awaited",
	"engine/millrace/motion.go":                         "looks whether the node still answers during a long request, awaited",
	"engine/millrace/progress.go":                       "shows progress, ended by the function that it returns",
	"engine/leadership.go":                              "calls what a caller registered, one each, awaited by Close",
	"engine/loop.go":                                    "shuts down a member of a host, awaited by its Close",
	"engine/raft.go":                                    "the group's loop, ended by Close",
	"engine/snapshot.go":                                "writes, verifies and removes snapshots, and waits for their senders, awaited by Close",
	"engine/shipment/run.go":                            "reads a snapshot for one peer, or writes what a leader sends, ended by Stop or Close",
	"examples/kv/client.go":                             "sends a request to each node that is asked, awaited",
	"examples/kv/released.go":                           "asks all nodes at once, awaited",
	"examples/kv/main.go":                               "answers HTTP requests, ended with the node",
	"examples/redis/client.go":                          "asks several groups at once, awaited",
	"examples/redis/node.go":                            "forms the groups, awaited, and serves clients, awaited by run",
	"examples/redis/outbox.go":                          "sends the answers to a client, ended with its connection",
	"examples/redis/server.go":                          "ends a client's idle connection when the node stops, a call that returns at once",
	"examples/shards/main.go":                           "moves a shard, or writes, while other lines are read, ended with the host",
	"examples/shards/operate.go":                        "spreads leaders and deletes shards, and answers Prometheus, ended by run",
	"engine/upgrade/member/main.go":                     "looks when the node's standard input ends, and the node with it",
	"engine/storagetest/machine_apply.go":               "writes a captured state while the state goes on, awaited by the case",
	"engine/storagetest/simulate.go":                    "simulated clusters on all processors, awaited by the test",
	"engine/storagetest/log_together.go":                "groups and peers at the same time, awaited by the case",
	"netio/dial.go":                                     "closes a connection when its dialer ends, awaited by release",
	"netio/listen.go":                                   "one handshake each, limited in number and time, awaited by Close",
	"netio/outgoing.go":                                 "a connection's reader and writer, which end with it; Close ends all connections",
	"netio/reach.go":                                    "dials several addresses of one name, awaited",
	"netio/tcp.go":                                      "the accept loop and one dialer per stream and peer, awaited by Close",
	"pipeline/applier.go":                               "applies committed frames and answers, ended by Close",
	"wal/log.go":                                        "the writer and the reader of cold frames, ended by Close",
}

// sleepFiles lists the test files that may sleep, because they poll something without an event.
var sleepFiles = map[string]string{
	"cluster_benchmark/chaos/testbed/testbed_test.go":     "looks whether another process listens, and whether a link was in use",
	"cluster_benchmark/chaos/testbed/whole_linux_test.go": "looks whether a thread of another process waits for its disk",
	"engine/example_class_test.go":                        "shows the loop of a program, which rests between two attempts",
	"engine/tests/hosts/cost_test.go":                     "measures groups at rest, only with a flag",
	"engine/tests/writes/distance_bench_test.go":          "a benchmark whose proposals take their time",
	"engine/tests/writes/close_slow_test.go":              "a state machine that takes its time, in virtual time",
	"engine/tests/hosts/snapshot_test.go":                 "a state machine that takes its time, in virtual time",
	"engine/tests/membership/membership_test.go":          "clients that pause, so that virtual time passes",
	"engine/tests/membership/handover_test.go":            "clients that pause, so that virtual time passes",
	"pipeline/pace_test.go":                               "a state machine that takes its time, in virtual time",
	"engine/crash/load_test.go":                           "rests between puts, which are part of the load, and looks for a leader among nodes that are exchanged meanwhile",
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

// parseModule parses the module once for all rules, which don't modify the result.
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

func TestImportGraph(t *testing.T) { report(t, checkImports(module(t), mayImport)) }
func TestReplicasArePure(t *testing.T) {
	for folder := range pureStd {
		report(t, checkPurity(module(t), folder))
	}
}
func TestConsensusMapOrder(t *testing.T) { report(t, checkMapRange(module(t), "engine/consensus")) }
func TestReplicaMapOrder(t *testing.T) {
	report(t, checkMapRange(module(t), "engine/internal/replica"))
}
func TestReplicaAloneSteps(t *testing.T) {
	report(t, checkSteps(module(t), "engine"))
}
func TestNamedFilesExist(t *testing.T)  { report(t, checkFileNames(module(t))) }
func TestGoStatements(t *testing.T)     { report(t, checkGoStatements(module(t), goFiles)) }
func TestNoSleepInTests(t *testing.T)   { report(t, checkSleeps(module(t), sleepFiles)) }
func TestPanicsAreBugs(t *testing.T)    { report(t, checkPanics(module(t))) }
func TestLogErrorsAreUsed(t *testing.T) { report(t, checkIgnoredErrors(module(t), "wal", quietErrors)) }
func TestNoEnvironment(t *testing.T) {
	report(t, checkEnvironment(module(t), "codec", "pipeline", "wal", "netio", "engine"))
}
func TestLogKeys(t *testing.T) {
	report(t, checkLogKeys(module(t), readText(t, "docs/logs.md"), "codec", "internal", "pipeline", "wal", "netio", "engine"))
}
