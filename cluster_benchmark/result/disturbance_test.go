package result

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/shirou/gopsutil/v4/cpu"
)

func TestMachineTime(t *testing.T) {
	now := time.Now()
	before, after := &MachineTime{now, 100, 0, 5, 2}, &MachineTime{now.Add(10 * time.Second), 118, 0, 7, 2}
	// 18 s were busy, 12 of them due to the measurement; 2 of 20 s were stolen.
	d := after.Since(before, 12, 2)
	if d == nil || math.Abs(d.Stolen-0.1) > 1e-9 || d.Others == nil || math.Abs(*d.Others-0.6) > 1e-9 {
		t.Errorf("%+v", d)
	}
	if d := after.Since(before, 19, 2); *d.Others != 0 {
		t.Errorf("readings that are a little apart: %v cores", *d.Others)
	}
	if after.Since(nil, 1, 2) != nil || (*MachineTime)(nil).Since(before, 1, 2) != nil {
		t.Error("a disturbance without a reading")
	}
}

func TestOnlyOwnCoresCount(t *testing.T) {
	all := []cpu.TimesStat{{CPU: "cpu0", User: 1, Steal: 10}, {CPU: "cpu1", User: 2, Steal: 20}, {CPU: "cpu3", System: 4, Steal: 40}}
	for name, c := range map[string]struct {
		own  []int
		busy float64 // 0 for unknown
	}{
		"no restriction":            {nil, 7},
		"one core":                  {[]int{1}, 2},
		"beyond an offline core":    {[]int{0, 3}, 5},
		"renumbered by a container": {[]int{8, 9, 10}, 7},
		"a core that is not listed": {[]int{1, 2}, 0},
	} {
		sum := sumCores(slices.Clone(all), c.own)
		if (sum == nil) != (c.busy == 0) || (sum != nil && (sum.busy != c.busy || sum.stolen != 10*c.busy)) {
			t.Errorf("%s: %+v, want %v s busy", name, sum, c.busy)
		}
	}
}

func TestSandboxIsNoQuietMachine(t *testing.T) {
	for name, cores := range map[string][]cpu.TimesStat{"no cores": nil, "zeros": {{CPU: "cpu0"}}, "constants": {{CPU: "cpu0", User: 5, Idle: 7}}} {
		before, after := sumCores(cores, nil), sumCores(cores, nil)
		if after != nil {
			after.at = before.at.Add(time.Second)
		}
		var r Result
		if r.SetDisturbance(after.Since(before, 0, 1)); r.Disturbance != nil || !r.LoadUnknown {
			t.Errorf("%s: %+v, want an unknown load", name, r.Disturbance)
		}
	}
}

func TestFindDisturbed(t *testing.T) {
	at := func(cores int, stolen, others, trip float64) Result {
		return Result{Machine: Machine{Cores: cores}, Disturbance: &Disturbance{Stolen: stolen, Others: &others, RoundTrip: trip}}
	}
	connected := at(2, 0, 0, 10)
	connected.Disturbance.Others = nil
	old := []Result{at(2, 0.01, 0.1, 12), at(2, 0.12, 0, 12), at(2, 0, 0.5, 12), at(64, 0, 0.5, 50), {}}
	new := []Result{at(2, 0, 0, 40), at(2, 0.05, 1, 20), connected}
	FindDisturbed(old, new)
	for i, want := range []string{
		"", "12 % CPU steal", "other programs used 0.5 of 2 cores", "", "",
		"waking a thread took 4 times the shortest time measured", "5 % CPU steal, other programs used 1.0 of 2 cores", "",
	} {
		all := append(append([]Result{}, old...), new...)
		if all[i].Disturbed != want {
			t.Errorf("%d: %q, want %q", i, all[i].Disturbed, want)
		}
	}
}

// TestGeneratorBehindOnce: if the generator kept up in most rounds, the machine was disturbed in
// the others.
func TestGeneratorBehindOnce(t *testing.T) {
	for behind, want := range []int{0, 1, 0, 0} { // excused rounds
		results := measured("x", "millrace", 1, 1, 1)
		for i := range results {
			results[i].Generator = &Generator{Behind: i < behind}
			if i < behind {
				results[i].Invalid, results[i].GeneratorAtFault = "5 of 9 puts", true
			}
		}
		FindDisturbed(results)
		excused, invalid := 0, 0
		for i := range results {
			if results[i].Disturbed == "5 of 9 puts" {
				excused++
			}
			if !results[i].OK() {
				invalid++
			}
		}
		if excused != want || invalid != behind-want {
			t.Errorf("%d behind: %d excused, %d invalid, want %d and %d", behind, excused, invalid, want, behind-want)
		}
	}
}

// TestOldResultBlamesTheGenerator: up to 0.18, only the words said so.
func TestOldResultBlamesTheGenerator(t *testing.T) {
	for invalid, want := range map[string]bool{"the generator fell behind: 5 of 9 puts": true, "event join: no leader": false} {
		name := filepath.Join(t.TempDir(), "old.jsonl")
		line := fmt.Sprintf(`{"schema":1,"target":"millrace","generator":{"behind":true},"invalid":%q}`, invalid)
		if err := os.WriteFile(name, []byte(line), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(name); err != nil || got[0].GeneratorAtFault != want || got[0].Invalid != invalid {
			t.Errorf("%q: got %+v, %v", invalid, got, err)
		}
	}
}
