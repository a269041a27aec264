package result

import (
	"os"
	"testing"
)

// TestLoopsAreNoOtherLoad lets this process stand for the loops.
func TestLoopsAreNoOtherLoad(t *testing.T) {
	var used Usage
	for used.CPU < 0.05 {
		var err error
		if used, err = ReadUsage(); err != nil {
			t.Fatal(err)
		}
	}
	without := ReadMachineTime(os.Getpid())
	with := ReadMachineTime(0)
	if with.busy-without.busy < used.CPU-0.001 {
		t.Errorf("the machine was busy for %v s, and for %v s without a process that took %v s", with.busy, without.busy, used.CPU)
	}
}
