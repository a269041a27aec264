package main

import "testing"

// defaultQueueLengths is read before any test can change the lengths.
var defaultQueueLengths [2]uint64

func init() { defaultQueueLengths = [2]uint64{receiveQueueLength, sendQueueLength} }

// If the library renames a variable, the program still links, but sets a variable of its own.
func TestQueueLengthsAreLinkedToTheLibrary(t *testing.T) {
	if want := [2]uint64{1024, 2048}; defaultQueueLengths != want {
		t.Errorf("the receive and send queues have lengths %v, want the library's defaults %v", defaultQueueLengths, want)
	}
}
