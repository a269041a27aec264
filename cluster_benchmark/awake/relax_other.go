//go:build linux && !amd64

package awake

// relax does nothing: other processors rarely have several hardware threads in a core.
func relax() {}
