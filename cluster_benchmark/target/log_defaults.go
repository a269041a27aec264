//go:build defaults

package target

// These are the engine's defaults, for a long run of one group.
const (
	preparedBytesDefault = 0
	snapshotBytes        = 256 << 20
)
