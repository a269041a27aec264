package simulation

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

var hashesFlag = flag.Int("hashes", 0, "print the hashes of that many runs and nothing else")

func hashes(n int) (out string) {
	for seed := uint64(1); seed <= uint64(n); seed++ {
		r := Run(Options{Seed: seed})
		out += fmt.Sprintf("seed %d: %016x after %d events\n", seed, r.Hash, r.Events)
	}
	for seed := uint64(1); seed <= uint64(n/4); seed++ {
		r := Run(Options{Seed: seed, Groups: severalGroups(seed)})
		out += fmt.Sprintf("seed %d, several groups: %016x after %d events\n", seed, r.Hash, r.Events)
	}
	return out
}

// TestPrintHashes runs in the process that [TestDeterminism] starts.
func TestPrintHashes(t *testing.T) {
	if *hashesFlag == 0 {
		t.Skip("only in the process that another test starts")
	}
	fmt.Fprint(os.Stdout, "\n", hashes(*hashesFlag), "\n")
}

// TestDeterminism: a seed always gives the same run, to the last byte sent and written: repeated in
// this process, and in another one with a different GOMAXPROCS.
func TestDeterminism(t *testing.T) {
	count := testenv.Sample(4, 20) // a quarter as many have several groups
	if testing.Short() || raceEnabled {
		count = 4
	}
	first := hashes(count)
	if again := hashes(count); again != first {
		t.Errorf("first\n%sthen\n%s", first, again)
	}
	procs := 1
	if runtime.GOMAXPROCS(0) == 1 {
		procs = 4
	}
	cmd := exec.Command(os.Args[0], "-test.run", "^TestPrintHashes$", "-hashes", fmt.Sprint(count))
	cmd.Env = append(os.Environ(), fmt.Sprintf("GOMAXPROCS=%d", procs))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if got := string(out); len(got) < len(first) || got[1:1+len(first)] != first {
		t.Errorf("here\n%sin another process\n%s", first, out)
	}
}

func TestTraceChangesNothing(t *testing.T) {
	lines := 0
	a, b := Run(Options{Seed: 3}), Run(Options{Seed: 3, Trace: func(string) { lines++ }})
	if a.Hash != b.Hash || lines == 0 {
		t.Errorf("hash %x without trace, %x with %d lines of it", a.Hash, b.Hash, lines)
	}
}
