//go:build !defaults

package target

// These let a round of seconds measure a log that already reuses its files.
const (
	preparedBytesDefault = 64 << 20
	// snapshotBytes of log cause a snapshot of the state, which is small.
	snapshotBytes = preparedBytesDefault / 2
)
