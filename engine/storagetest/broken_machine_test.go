package storagetest

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// brokenMachines lists bugs, each with the case that must find it.
var brokenMachines = []struct{ bug, found string }{
	{"each begins with its number", "apply/new state machines are equal"},
	{"every third command is dropped", "apply/each command changes the state"},
	{"answers differ", "apply/the same commands give the same states and answers"},
	{"a batch counts once", "apply/batches make no difference"},
	{"entries are kept", "apply/entries belong to the caller"},
	{"log ids of entries are changed", "apply/entries belong to the caller"},
	{"log ids are changed", "apply/entries belong to the caller"},
	{"answers share a buffer", "apply/batches make no difference"},
	{"answers share a ring of buffers", "apply/a large batch"},
	{"a batch is cut", "apply/a large batch"},
	{"capturing clears", "snapshot/changes nothing"},
	{"what is captured goes on", "snapshot/holds exactly what was captured"},
	{"a capture takes the place of the one before", "snapshot/two captures at once"},
	{"a captured state must be written", "snapshot/can be closed without being written"},
	{"a writer's error is hidden", "snapshot/a writer's error is returned"},
	{"a writer's error is another", "snapshot/a writer's error is returned"},
	{"bytes are miscounted", "snapshot/counts its bytes"},
	{"the last line is lost", "restore/round trip"},
	{"an empty state is an error", "restore/an empty state"},
	{"what was there stays", "restore/replaces what was there"},
	{"answers begin anew", "restore/continues like the original"},
	{"a restored state is not captured", "restore/a snapshot of a restored state"},
	{"it restores once", "restore/twice from one state"},
	{"it reads once", "restore/in small pieces"},
	{"it does not read to the end", "restore/reads to the end"},
	{"a reader's error is hidden", "restore/a reader's error is returned"},
	{"a new one holds an entry", "disk/a new state machine is empty"},
	{"Sync returns what is held", "disk/Sync returns the last entry"},
	{"Sync returns nothing twice", "disk/Sync returns the last entry"},
	{"Sync does nothing", "power/synced entries are kept"},
	{"Sync works once", "power/synced entries are kept"},
	{"Applied is one too few", "disk/synced entries are kept"},
	{"Applied is always zero", "disk/continues after a restart"},
	{"state and log id are written apart", "disk/unsynced entries are lost from the end"},
	{"answers begin anew at a restart", "disk/continues after a restart"},
	{"a snapshot holds what was synced", "disk/a snapshot contains the last log id"},
	{"a snapshot has no log id", "disk/a snapshot contains the last log id"},
	{"a restored state is not synced", "disk/a restored state is kept"},
	{"a capture reads the disk", "disk/a captured state outlives later entries"},
	{"written at Close", "power/synced entries are kept"},
	{"a restore is written in two steps", "power/a restore is atomic"},
	{"Restore uses the frozen page again", "snapshot/outlives a restore"},
	{"Restore uses the frozen page again", "disk/a captured state outlives a restore"},
	{"Adopt panics", "adopt/the state is kept with its new log id"},
	{"Adopt keeps the log id that came with the state", "adopt/the state is kept with its new log id"},
	{"where Adopt puts it is not durable", "adopt/the state is kept with its new log id"},
	{"Adopt keeps the log id that was there", "adopt/replaces the old state"},
	{"an adopted state is added to what was there", "adopt/replaces the old state"},
	{"answers begin anew behind Adopt", "adopt/continues after it"},
	{"answers begin anew behind Adopt", "adopt/continues like the original"},
	{"an adopted state has its old log id in a snapshot", "adopt/a snapshot contains the new log id"},
	{"Restore uses the frozen page again", "adopt/a captured state outlives an Adopt"},
	{"Adopt stops at the first piece", "adopt/reads to the end"},
	{"Adopt takes half a state", "adopt/a reader's error is returned"},
	{"Adopt writes where it stands first", "adopt power/is atomic"},
	{"where Adopt puts it is not durable", "adopt power/synced entries are kept"},
	{"StartSync reports the sync before", "background/ends without further entries"},
	{"Apply fails during a sync", "background/entries are applied meanwhile"},
	{"a snapshot holds what was synced", "background/a snapshot is captured meanwhile"},
	{"StartSync overlooks a restore", "background/reports a restored state"},
	{"StartSync only reports", "background power/reported entries are kept"},
	{"StartSync reports more than it stores", "background power/reported entries are kept"},
	{"a finished sync marks all as clean", "background power/Sync keeps the entries that came meanwhile"},
	{"what was never synced can't be opened", "power/never synced"},
}

// kind returns the simplest toy to which a case applies.
func (n machineNeed) kind() toyKind {
	switch {
	case n&(needAdopter|needBackground) != 0:
		return toyWhole
	case n&needOnDisk != 0:
		return toyOnDisk
	case n&needSnapshotter != 0:
		return toySnapshotter
	}
	return toyPlain
}

func tryMachine(t *testing.T, bug string, kind toyKind, g machineGroup, one machineCase) (problems, skipped string) {
	c := toyMachineConfig(bug, kind)
	return attempt(t, func(t testing.TB) string { return c.runMachine(t, g.needs, one, new(string)) })
}

// TestBrokenMachines: a correct state machine passes every case that applies to it, each broken one
// fails the expected case, and every case can fail.
func TestBrokenMachines(t *testing.T) {
	type placed struct {
		group machineGroup
		one   machineCase
	}
	cases := map[string]placed{}
	for _, group := range machineGroups() {
		for _, one := range group.cases {
			name := group.name + "/" + one.name
			cases[name] = placed{group, one}
			for _, kind := range []toyKind{toyPlain, toySnapshotter, toyOnDisk, toyWhole} {
				problems, skipped := tryMachine(t, "", kind, group, one)
				applies := kind >= group.needs.kind()
				if problems != "" || applies != (skipped == "") {
					t.Errorf("a state machine that is right (kind %d): %s: %s; skipped because %q", kind, name, problems, skipped)
				}
			}
		}
	}
	failed := map[string]bool{}
	for _, b := range brokenMachines {
		c := cases[b.found]
		if problems, _ := tryMachine(t, b.bug, toyWhole, c.group, c.one); problems == "" {
			t.Errorf("%s: %q does not find it", b.bug, b.found)
		}
		failed[b.found] = true
	}
	for name, c := range cases {
		for i := 0; i < len(brokenMachines) && !failed[name]; i++ {
			problems, _ := tryMachine(t, brokenMachines[i].bug, toyWhole, c.group, c.one)
			failed[name] = problems != ""
		}
		if !failed[name] {
			t.Errorf("no broken state machine fails %q", name)
		}
	}
	t.Logf("%d cases, %d broken state machines", len(cases), len(brokenMachines))
}

// TestWhatTheContractAllows: Apply may change its entries' data, and use its results' memory again in
// the next call.
func TestWhatTheContractAllows(t *testing.T) {
	for _, habit := range []string{"data is changed", "calls share a buffer"} {
		for _, group := range machineGroups() {
			for _, one := range group.cases {
				if problems, _ := tryMachine(t, habit, toyWhole, group, one); problems != "" {
					t.Errorf("%s: %s/%s: %s", habit, group.name, one.name, problems)
				}
			}
		}
	}
}

// TestErrorsOfWhatIsTested: an error of Open, Apply or Close fails the case.
func TestErrorsOfWhatIsTested(t *testing.T) {
	broken := errors.New("broken")
	for name, change := range map[string]func(p *MachinePlace){
		"Open":  func(p *MachinePlace) { p.Open = func() (contract.StateMachine, error) { return nil, broken } },
		"Close": func(p *MachinePlace) { p.Close = func(contract.StateMachine) error { return broken } },
		"nil":   func(p *MachinePlace) { p.Open = nil },
	} {
		c := toyMachineConfig("", toyOnDisk)
		whole := c.New
		c.New = func(t testing.TB) MachinePlace { p := whole(t); change(&p); return p }
		problems, _ := attempt(t, func(t testing.TB) string { return c.runMachine(t, 0, applyCases[0], new(string)) })
		if problems == "" {
			t.Errorf("%s fails, and the case does not", name)
		}
	}
	for name, place := range map[string]LogPlace{
		"Open":   {Open: func() (contract.Log, error) { return nil, broken }},
		"nil":    {},
		"Repair": {Open: newToyDisk("", false).open, Fail: func() {}},
	} {
		c := LogConfig{New: func(testing.TB) LogPlace { return place }}
		if problems, _ := attempt(t, func(t testing.TB) string { return c.runLog(t, startCases[0]) }); problems == "" {
			t.Errorf("%s fails, and the case does not", name)
		}
	}
}

// lockingMachine can't apply entries while a captured state is open.
type lockingMachine struct {
	*toyMachine
	open sync.WaitGroup
}

func (m *lockingMachine) Apply(entries []codec.Entry, results []contract.Result) error {
	m.open.Wait()
	return m.toyMachine.Apply(entries, results)
}

func (m *lockingMachine) Snapshot() (contract.SnapshotSource, error) {
	m.open.Add(1)
	return m.toyMachine.Snapshot()
}

func TestBlockedMethodIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &lockingMachine{toyMachine: new(toyMachine)}
		c := toyMachineConfig("", toyPlain)
		c.New = func(testing.TB) MachinePlace {
			return MachinePlace{Open: func() (contract.StateMachine, error) { return m, nil }}
		}
		var blocked string
		problems, _ := attempt(t, func(t testing.TB) string {
			return c.runMachine(t, 0, machineCase{run: func(s *machineRun) {
				l := s.instance()
				l.capture()
				l.apply(1)
			}}, &blocked)
		})
		if blocked != "Apply" || !strings.Contains(problems, "Apply did not return within 10s") {
			t.Errorf("%q blocks, and the case reports %q", blocked, problems)
		}
		m.open.Done()
	})
}
