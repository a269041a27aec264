package storagetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/testenv"
)

// meterState is the state of a meter: the bytes of all commands, plus the number of ticks.
type meterState struct {
	Sum  int
	Last codec.LogID
}

func (s meterState) WriteTo(w io.Writer) (int64, error) {
	b, err := json.Marshal(s)
	if err != nil {
		return 0, err
	}
	n, err := w.Write(b)
	return int64(n), err
}

func (s meterState) Close() error { return nil }

// meterDisk is a file with its page cache.
type meterDisk struct {
	written, durable meterState
	open             bool
	// unstored is the part of the sum that a bug keeps from reaching the next Open.
	unstored int
}

// meter is an OnDisk state machine with one of the bugs in [TestSimulateFindsOnDisk].
type meter struct {
	meterState
	bug  string
	disk *meterDisk
}

func (m *meter) Apply(entries []codec.Entry, results []contract.Result) error {
	before := m.Last
	for i, e := range entries {
		m.Sum += len(e.Data)
		results[i].Data = fmt.Append(nil, m.Sum)
	}
	m.Last = entries[len(entries)-1].ID
	if m.bug == "Apply stores the first ID of a batch" {
		m.Last = entries[0].ID
	}
	m.disk.written = m.meterState
	if m.bug == "the state is written before its ID" {
		m.disk.durable = meterState{m.Sum, before}
	}
	return nil
}

func (m *meter) Tick(e codec.Entry) error {
	m.Sum++
	if m.bug != "Tick ignores its ID" {
		m.Last = e.ID
	}
	m.disk.written.Sum = m.Sum
	if m.bug == "Tick keeps its changes in memory" {
		m.disk.unstored++
	}
	if !strings.HasPrefix(m.bug, "Tick keeps its ID in memory") {
		m.disk.written.Last = m.Last
	}
	return nil
}

func (m *meter) Applied() (codec.LogID, error) {
	if m.bug == "Applied returns only the index" {
		return codec.LogID{Index: m.Last.Index}, nil
	}
	return m.Last, nil
}

func (m *meter) Sync() (codec.LogID, error) {
	if m.bug != "Sync does nothing" {
		m.disk.durable = m.disk.written
	}
	return m.Last, nil
}

func (m *meter) Snapshot() (contract.SnapshotSource, error) {
	if m.bug == "a snapshot has no ID" {
		return meterState{Sum: m.Sum}, nil
	}
	if m.bug == "Tick keeps its ID in memory, and snapshots read the disk" {
		return m.disk.written, nil
	}
	return m.meterState, nil
}

func (m *meter) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err == nil {
		err = json.Unmarshal(b, &m.meterState)
	}
	if m.bug != "Restore stores nothing" {
		m.disk.written = m.meterState
	}
	return err
}

func (m *meter) Close() error {
	m.disk.open = false
	if m.bug == "Close fails" {
		return errors.New("an iterator is still open")
	}
	return nil
}

func meterStorage(bug string) func(testing.TB) MachinePlace {
	return func(t testing.TB) MachinePlace {
		disk := &meterDisk{}
		t.Cleanup(func() {
			if disk.open {
				t.Error("a state machine is still open at the end of its run")
			}
		})
		return MachinePlace{
			Open: func() (contract.StateMachine, error) {
				if disk.open {
					return nil, errors.New("it is open already")
				}
				if bug == "Open fails on a used disk" && disk.written.Sum > 0 {
					return nil, errors.New("the file exists")
				}
				disk.open, disk.durable = true, disk.written
				m := &meter{disk.written, bug, disk}
				m.Sum -= disk.unstored
				if bug == "Open forgets a field" {
					m.Sum = 0
				}
				return m, nil
			},
			Crash: func() { disk.open, disk.written = false, disk.durable },
		}
	}
}

func wantProblem(t *testing.T, s Simulation, parts ...string) {
	t.Helper()
	problem := s.run(t)
	t.Log(problem)
	for _, part := range parts {
		if !strings.Contains(problem, part) {
			t.Errorf("want %q", part)
		}
	}
}

// wantBug is [wantProblem], unless this form of the tests skips the bug's explanation.
func wantBug(t *testing.T, bug string, s Simulation, parts ...string) {
	t.Helper()
	if skipsExplanation(bug) {
		wantFailingRun(t, bug, s, parts...)
		return
	}
	wantProblem(t, s, parts...)
}

func TestSimulateFindsOnDisk(t *testing.T) {
	for bug, rule := range map[string]string{
		"Tick ignores its ID":                                      ruleTickID,
		"Tick keeps its changes in memory":                         ruleTickID,
		"Tick keeps its ID in memory":                              ruleTickID,
		"Tick keeps its ID in memory, and snapshots read the disk": ruleTickID,
		"Apply stores the first ID of a batch":                     ruleSyncedID,
		"Sync does nothing":                                        ruleDurable,
		"Restore stores nothing":                                   ruleDurable,
		"a snapshot has no ID":                                     ruleRestoredID,
		"the state is written before its ID":                       ruleRestart,
		"Open forgets a field":                                     ruleRestart,
		"Applied returns only the index":                           ruleApplied,
		"Open fails on a used disk":                                "Open must not fail",
		"Close fails":                                              "an iterator is still open",
	} {
		t.Run(bug, func(t *testing.T) {
			wantBug(t, bug, Simulation{Storage: meterStorage(bug), Command: drawCustomer}, rule)
		})
	}
}

// TestSimulateOnDiskPasses: a correct state machine passes with power cuts, without them, and
// during an upgrade.
func TestSimulateOnDiskPasses(t *testing.T) {
	Simulate(t, Simulation{Storage: meterStorage(""), Command: drawCustomer, Runs: testenv.Pick(40, 150)})
	Simulate(t, Simulation{Command: drawCustomer, Runs: testenv.Pick(20, 50), Storage: func(t testing.TB) MachinePlace {
		p := meterStorage("")(t)
		openNew, upgraded := p.Open, false
		p.Crash = nil
		p.Open = func() (contract.StateMachine, error) {
			upgraded = true
			return openNew()
		}
		p.OpenOld = func() (contract.StateMachine, error) {
			if upgraded {
				return nil, errors.New("the files have a newer format")
			}
			return openNew()
		}
		return p
	}})
}

// A state machine moves from memory to a disk.
func TestSimulateTakesStorageWithOld(t *testing.T) {
	inMemory := func(bug string) func() contract.StateMachine {
		return func() contract.StateMachine { return &meter{bug: bug, disk: &meterDisk{}} }
	}
	Simulate(t, Simulation{Storage: meterStorage(""), Old: inMemory(""), Command: drawCustomer, Runs: testenv.Pick(20, 50)})
	wantProblem(t, Simulation{Storage: meterStorage(""), Old: inMemory("a snapshot has no ID"), Command: drawCustomer}, ruleVersions)
}

// versionedMeter has the same rule in all its versions.
type versionedMeter struct {
	*meter
	oldest, newest codec.RuleVersion
}

func (v versionedMeter) RuleVersions() (oldest, newest codec.RuleVersion) { return v.oldest, v.newest }

func TestSimulateAReleaseThatRetiresVersions(t *testing.T) {
	with := func(oldest, newest codec.RuleVersion) func() contract.StateMachine {
		return func() contract.StateMachine { return versionedMeter{&meter{disk: &meterDisk{}}, oldest, newest} }
	}
	Simulate(t, Simulation{Old: with(1, 3), New: with(3, 4), Command: drawCustomer, Runs: testenv.Pick(40, 100)})
	wantProblem(t, Simulation{Old: with(1, 2), New: with(3, 4), Command: drawCustomer}, "version")
}

func TestSimulateOpensOldVersion(t *testing.T) {
	wantProblem(t, Simulation{Command: drawCustomer, Storage: func(t testing.TB) MachinePlace {
		p := meterStorage("")(t)
		p.OpenOld = func() (contract.StateMachine, error) {
			m, err := p.Open()
			if err == nil {
				m.(*meter).bug = "a snapshot has no ID"
			}
			return m, err
		}
		return p
	}}, ruleVersions)
}

// TestSimulateOnDiskWithoutStorage: New may return an empty OnDisk state machine, whose Sync is
// still checked.
func TestSimulateOnDiskWithoutStorage(t *testing.T) {
	with := func(bug string) Simulation {
		create := func() contract.StateMachine { return &meter{bug: bug, disk: &meterDisk{}} }
		return Simulation{New: create, Command: drawCustomer, Runs: testenv.Pick(20, 50)}
	}
	Simulate(t, with(""))
	wantProblem(t, with("Tick ignores its ID"), ruleTickID)
}

// database is a meter that works like an embedded database: it has a goroutine, takes channels from
// a pool that all instances share, and can't be closed while a snapshot is open.
type database struct {
	*meter
	pool      *sync.Pool
	requests  chan chan struct{}
	running   sync.WaitGroup
	snapshots int
}

type databaseSource struct {
	meterState
	d *database
}

func (s databaseSource) Close() error {
	s.d.snapshots--
	return nil
}

func (d *database) Snapshot() (contract.SnapshotSource, error) {
	d.snapshots++
	return databaseSource{d.meterState, d}, nil
}

func (d *database) Sync() (codec.LogID, error) {
	done := d.pool.Get().(chan struct{})
	defer d.pool.Put(done)
	d.requests <- done
	<-done
	return d.meter.Sync()
}

func (d *database) Close() error {
	close(d.requests)
	d.running.Wait()
	if d.snapshots != 0 {
		return fmt.Errorf("%d snapshots are open", d.snapshots)
	}
	return d.meter.Close()
}

// TestSimulateDatabase also checks that directories don't outlast their run.
func TestSimulateDatabase(t *testing.T) {
	pool := &sync.Pool{New: func() any { return make(chan struct{}) }}
	var dir atomic.Value
	Simulate(t, Simulation{Command: drawCustomer, Runs: testenv.Pick(20, 50), Storage: func(t testing.TB) MachinePlace {
		dir.Store(t.TempDir())
		open := meterStorage("")(t).Open
		return MachinePlace{Open: func() (contract.StateMachine, error) {
			m, err := open()
			if err != nil {
				return nil, err
			}
			d := &database{meter: m.(*meter), pool: pool, requests: make(chan chan struct{})}
			d.running.Go(func() {
				for done := range d.requests {
					done <- struct{}{}
				}
			})
			return d, nil
		}}
	}})
	if _, err := os.Stat(dir.Load().(string)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory of a run: %v, want it to be removed", err)
	}
}

// stuck is a state machine whose Apply waits for a lock.
type stuck struct{ mu *sync.Mutex }

func (s stuck) Apply([]codec.Entry, []contract.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.New("the test is over")
}

// TestSimulateReportsHang: package synctest does not notice a goroutine that waits for a mutex. On
// a slow machine the timeout may pass before Apply is reached, so the test tries longer ones.
func TestSimulateReportsHang(t *testing.T) {
	var mu sync.Mutex
	mu.Lock()
	defer mu.Unlock()
	s := Simulation{New: func() contract.StateMachine { return stuck{&mu} }, Command: drawCustomer, Runs: 1}
	for s.Timeout = 100 * time.Millisecond; ; s.Timeout *= 2 {
		problem := s.run(t)
		if strings.Contains(problem, "the state machine hangs") && strings.Contains(problem, "stuck.Apply") {
			return
		}
		if s.Timeout > 30*time.Second {
			t.Fatalf("want a hang in stuck.Apply, got: %s", problem)
		}
	}
}

// backgroundMeter is a meter that syncs in the background.
type backgroundMeter struct{ *meter }

func (m backgroundMeter) StartSync() (func() (codec.LogID, error), error) {
	asked := m.meterState
	return func() (codec.LogID, error) {
		switch m.bug {
		case "it stores the older state, and reports the newer":
			m.disk.durable = asked
		case "it reports the sync before":
			return m.disk.durable.Last, nil
		default:
			m.disk.durable = m.disk.written
		}
		return m.Last, nil
	}, nil
}

func TestSimulateSyncsInBackground(t *testing.T) {
	with := func(bug string) Simulation {
		return Simulation{Command: drawCustomer, Storage: func(t testing.TB) MachinePlace {
			p := meterStorage(bug)(t)
			open := p.Open
			p.Open = func() (contract.StateMachine, error) {
				m, err := open()
				if err != nil {
					return nil, err
				}
				return backgroundMeter{m.(*meter)}, nil
			}
			return p
		}}
	}
	correct := with("")
	correct.Runs = testenv.Pick(20, 100)
	Simulate(t, correct)
	for bug, parts := range map[string][]string{
		"it stores the older state, and reports the newer": {ruleDurable},
		"it reports the sync before":                       {ruleSyncedID, "the function from StartSync"},
	} {
		wantBug(t, bug, with(bug), parts...)
	}
}
