package own

import (
	"strings"
	"testing"
)

// endless counts in the first byte of one buffer.
func endless(size int) Workload {
	return Workload{Commands: func(yield func([]byte) bool) {
		for buffer := make([]byte, size); yield(buffer); {
			buffer[0]++
		}
	}}
}

func TestEndlessSourceIsCopiedAndRepeated(t *testing.T) {
	for size, want := range map[int]int{1: commandsMax, 15 << 20: 4} {
		c, err := endless(size).ReadCommands()
		if err != nil || c.Len() != want || !c.Truncated || c.MeanBytes() != size || c.At(2)[0] != 2 || c.At(uint64(want + 1))[0] != 1 {
			t.Errorf("size %d: %d commands, want the first %d: %v", size, c.Len(), want, err)
		}
	}
}

func TestBadSourceIsNamed(t *testing.T) {
	for size, want := range map[int]string{0: "panic in Commands at commands_test.go:", commandBytesMax + 1: "command 1 has"} {
		if _, err := endless(size).ReadCommands(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("size %d: %v, want %q", size, err, want)
		}
	}
}
