package safety

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/millrace/millrace/engine"
)

// OK reports whether the run proves that all is well.
func (v *Findings) OK() bool { return len(v.Faults) == 0 && len(v.Unproven) == 0 }

func TestTrueHistoriesPass(t *testing.T) {
	for seed := range uint64(100) {
		h, states, _ := play(nothingWrong, seed, 2+int(seed%7), 4000)
		if v := h.Check(states); !v.OK() {
			t.Fatalf("seed %d: %+v", seed, v)
		}
	}
}

func TestPlantedFaultsAreFound(t *testing.T) {
	for p, want := range map[plan]string{
		readsOldState: tooShort, losesEntries: altered, appliesTwice: altered, doesRefused: altered, skipsEntry: different, tellsWrong: altered,
		readsTooOld: tooOld, appendsByItself: altered,
	} {
		t.Run(string(p), func(t *testing.T) {
			for seed := range uint64(20) {
				h, states, w := play(p, seed, 5, 4000)
				v := h.Check(states)
				if w.struck == 0 {
					t.Fatalf("seed %d: the fault never struck", seed)
				}
				if !slices.ContainsFunc(v.Faults, func(f Fault) bool { return f.What == want }) {
					t.Errorf("seed %d: struck %d times, and the verdict does not say that %s: %+v", seed, w.struck, want, v)
				}
				for _, f := range v.Faults {
					if len(f.Examples) != min(f.Times, examplesMax) {
						t.Errorf("seed %d: %d examples of %d", seed, len(f.Examples), f.Times)
					}
					if seed == 0 {
						t.Logf("%s, %d times:\n%s", f.What, f.Times, strings.Join(f.Examples, "\n"))
					}
				}
			}
		})
	}
}

// call is a call on a list, as porcupine sees it: an append with its place, 0 for one that nobody
// was told, or a read of the length.
type call struct {
	append bool
	value  uint64
	length uint32
}

// TestVerdictIsThatOfPorcupine compares the verdict on small random histories, most of them wrong,
// with that of an independent checker, which knows nothing of places or lengths but searches for an
// order.
func TestVerdictIsThatOfPorcupine(t *testing.T) {
	seen := map[porcupine.CheckResult]int{}
	for seed := range uint64(20_000) {
		r := rand.New(rand.NewPCG(seed, 1))
		calls := 2 + r.IntN(6)
		appends := 1 + r.IntN(calls)
		end := 10 * calls
		h, list := new(History), []uint64{}
		var all []porcupine.Operation
		begin := make([]func(), end+1) // by time
		over := make([]func(), end+1)
		told := true // the places of all appends
		for i, at := range r.Perm(calls) {
			a, from := h.Recorder(), 4*at
			to := from + 1 + 2*r.IntN(2*calls)
			for over[to] != nil {
				to += 2
			}
			if i >= appends {
				read := Read{Length: uint32(r.IntN(appends + 1)), Fate: engine.FateDone}
				begin[from], over[to] = func() { read.Least = h.Longest() }, func() { a.Read(read) }
				all = append(all, porcupine.Operation{Input: call{length: read.Length}, Call: int64(from), Return: int64(to)})
				continue
			}
			value, one, until := a.Next(), Append{Fate: engine.FateDone, Place: uint32(len(list) + 1)}, int64(to)
			if r.IntN(4) == 0 {
				one, until, told = Append{}, math.MaxInt64, false
			} else if r.IntN(10) == 0 {
				one.Place = 1 + r.Uint32N(uint32(appends))
			}
			list = append(list, value)
			begin[from], over[to] = func() { one.Least = h.Longest() }, func() { a.Append(one) }
			all = append(all, porcupine.Operation{Input: call{true, value, one.Place}, Call: int64(from), Return: until})
		}
		for at := range end + 1 {
			if begin[at] != nil {
				begin[at]()
			}
			if over[at] != nil {
				over[at]()
			}
		}
		all = append(all, porcupine.Operation{Input: call{length: uint32(len(list))}, Call: int64(end), Return: int64(end)})
		want := porcupine.CheckOperationsTimeout(porcupine.Model{
			Init: func() any { return uint32(0) },
			Step: func(state, input, _ any) (bool, any) {
				n, c := state.(uint32), input.(call)
				if !c.append {
					return c.length == n, n
				}
				return int(n) < len(list) && list[n] == c.value && (c.length == 0 || c.length == n+1), n + 1
			},
		}, all, 0)
		seen[want]++
		v := h.Check([]State{{Node: 1, List: list}})
		// A length that was read before an append began can include it only if nobody was told its
		// place.
		if ok := len(v.Faults) == 0; ok != (want == porcupine.Ok) && (told || !ok) {
			t.Fatalf("seed %d: porcupine says %v of %+v, the verdict is %+v", seed, want, all, v)
		}
	}
	if seen[porcupine.Ok] < 1000 || seen[porcupine.Illegal] < 1000 {
		t.Errorf("too few of one kind: %v", seen)
	}
}

func TestNoProof(t *testing.T) {
	h, states, w := play(nothingWrong, 1, 4, 3000)
	behind := slices.Clone(states)
	behind[2] = w.state(2, len(w.log)/2)
	half := new(History)
	for _, a := range []Append{{Fate: engine.FateDone, Place: 1}, {}} {
		r := half.Recorder()
		r.Next()
		r.Append(a)
	}
	for _, c := range []struct {
		name   string
		h      *History
		states []State
		why    string
	}{
		{"no state", h, nil, "no node's state"},
		{"a node is behind", h, behind, "node 3 had applied up to index"},
		{"nothing done", new(History), []State{{Node: 1}}, "nothing was acknowledged"},
		{"too much unknown", half, []State{{Node: 1, List: []uint64{0}}}, "50 % of the appends"},
	} {
		v := c.h.Check(c.states)
		if v.OK() || len(v.Faults) > 0 || !strings.Contains(fmt.Sprint(v.Unproven), c.why) {
			t.Errorf("%s: %+v", c.name, v)
		}
	}
}

// TestListsOnlyGrow: who calls after somebody was told how long a list is finds it as long, and
// stands behind that.
func TestListsOnlyGrow(t *testing.T) {
	for name, c := range map[string]struct {
		read   Read
		append Append
		want   string
	}{
		"as it is":        {Read{Length: 2, Least: 2, Fate: engine.FateDone}, Append{Place: 3, Least: 2}, ""},
		"nobody answered": {Read{Length: 0, Least: 2, Fate: engine.FateNotDone}, Append{Place: 3, Least: 2}, ""},
		"a read too old":  {Read{Length: 1, Least: 2, Fate: engine.FateDone}, Append{Place: 3, Least: 2}, tooShort},
		"a stale one":     {Read{Length: 1, Least: 2, Fate: engine.FateDone, Stale: true}, Append{Place: 3, Least: 2}, tooOld},
		"an append too":   {Read{Length: 2, Least: 2, Fate: engine.FateDone}, Append{Place: 3, Least: 3}, tooEarly},
		"read, then lost": {Read{Length: 4, Least: 2, Fate: engine.FateDone}, Append{Place: 3, Least: 2}, shrunk},
	} {
		h := new(History)
		r := h.Recorder()
		var list []uint64
		for place := range uint32(2) {
			list = append(list, r.Next())
			r.Append(Append{Place: place + 1, Fate: engine.FateDone})
		}
		if got := h.Longest(); got != 2 {
			t.Fatalf("%s: the list has %d values", name, got)
		}
		r.Read(c.read)
		c.append.Fate = engine.FateDone
		list = append(list, r.Next())
		r.Append(c.append)
		v := h.Check([]State{{Node: 1, List: list}})
		if c.want == "" && !v.OK() || c.want != "" && (len(v.Faults) != 1 || v.Faults[0].What != c.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// While clients write, a node may lack what another has, and have nothing else.
func TestStatesOnTheWay(t *testing.T) {
	for name, c := range map[string]struct {
		list  []uint64
		wrong bool
	}{"behind": {[]uint64{1, 2}, false}, "a gap": {[]uint64{1, 3}, true}, "another value": {[]uint64{1, 2, 4}, true}, "too long": {[]uint64{1, 2, 3, 4}, true}} {
		stays := State{Node: 1, Applied: 9, List: []uint64{1, 2, 3}}
		goes := State{Node: 2, Applied: 8, List: c.list}
		if v := Compare(goes, stays); len(v.Faults) > 0 != c.wrong || len(v.Unproven) > 0 {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// TestAdd: the verdict on several histories counts the calls of all, and says whose each finding
// is.
func TestAdd(t *testing.T) {
	var all Findings
	all.Add(Findings{Reads: Count{1, 2, 3}}, "")
	all.Add(Findings{
		Faults: []Fault{{"lost", 5, []string{"a", "b"}}}, Unproven: []string{"why"}, Reads: Count{10, 20, 30}, Appends: Count{Done: 7}, StaleReads: Count{NotDone: 4},
	}, "group 2: ")
	all.Add(Findings{Faults: []Fault{{"lost", 2, []string{"c", "d"}}, {"twice", 1, []string{"e"}}}}, "group 3: ")
	want := Findings{
		Faults:   []Fault{{"lost", 7, []string{"group 2: a", "group 2: b", "group 3: c"}}, {"twice", 1, []string{"group 3: e"}}},
		Unproven: []string{"group 2: why"}, Reads: Count{11, 22, 33}, Appends: Count{Done: 7}, StaleReads: Count{NotDone: 4},
	}
	if !reflect.DeepEqual(all, want) {
		t.Errorf("%+v, want %+v", all, want)
	}
}

func TestManyClientsRecordAtOnce(t *testing.T) {
	const clients, each = 16, 3000
	h, s := new(History), State{Node: 1, List: make([]uint64, clients*each)}
	var all sync.WaitGroup
	var places atomic.Uint32
	for range clients {
		r := h.Recorder()
		all.Go(func() {
			for range each {
				place := places.Add(1)
				s.List[place-1] = r.Next()
				r.Append(Append{Place: place, Fate: engine.FateDone})
			}
		})
	}
	all.Wait()
	if v := h.Check([]State{s}); !v.OK() || v.Appends.Done != clients*each {
		t.Errorf("%+v", v)
	}
}
