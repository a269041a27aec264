package blocks

// keptMax is the capacity up to which an empty buffer is kept for reuse. It is well above what a
// steady flow of frames needs.
const keptMax = 4096

// Trim returns s, or nil if s is empty and a burst has made it large.
func Trim[T any](s []T) []T {
	if len(s) == 0 && cap(s) > keptMax {
		return nil
	}
	return s
}
