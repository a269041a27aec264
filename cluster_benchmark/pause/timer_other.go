//go:build !linux

package pause

// Precise returns the most precise timer of this system.
func Precise() Timer { return Coarse{} }
