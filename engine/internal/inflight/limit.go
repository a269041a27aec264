package inflight

// frameBytesMin is the part of a window that even the smallest frame uses. A frame in flight needs
// about that much memory for its message, so the window bounds that memory too.
const frameBytesMin = 256

// Limit is a number of frames. It has no exported fields or methods, so a type that embeds it under
// an unexported name exports nothing.
type Limit struct{ frames int }

func (l *Limit) limit() *Limit { return l }

// FitWindow sets the [Limit] that a core embeds to the number of frames that fill a window.
func FitWindow(core interface{ limit() *Limit }, windowBytes int) {
	core.limit().frames = windowBytes / frameBytesMin
}

// Frames returns the limit, or 0 if it was never set.
func Frames(l Limit) int { return l.frames }
