package simdisk

import "time"

// Disks simulates disks with one sync time. Its first run corrects it for the simulation's own
// time, so that all later ones get the same disks.
//
// Owner: one goroutine at a time.
type Disks struct {
	// SyncTime is the wanted time of a sync.
	SyncTime time.Duration

	correction
}

// Usage describes one run.
type Usage struct {
	// SyncTime is the median time of some syncs just before the run.
	SyncTime time.Duration
	// Syncs counts the syncs of the run.
	Syncs uint64
}
