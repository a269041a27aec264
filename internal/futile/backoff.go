package futile

// SkipsMax is the most waits that are skipped in a row. It keeps futile waits below one in a
// hundred, and bounds the time to notice that waiting pays again.
const SkipsMax = 127

// Backoff decides which waits are skipped. The zero value skips none.
//
// Owner: the goroutine that waits.
type Backoff struct {
	// penalty is the number of waits to skip after the next futile one. It starts at 0, so that an
	// isolated futile wait changes nothing.
	penalty int
	// skips is the number of waits that are still to be skipped.
	skips int
}

// Skip counts an occasion to wait, and reports whether the caller should go on without waiting.
func (b *Backoff) Skip() bool {
	if b.skips == 0 {
		return false
	}
	b.skips--
	return true
}

// NoteFutile records a wait that cost more than it saved.
func (b *Backoff) NoteFutile() {
	b.skips = b.penalty
	b.penalty = min(2*b.penalty+2, SkipsMax)
}

// NoteUseful records any other wait. It only lowers the penalty, since a reset would never stop a
// program whose useful and futile waits alternate.
func (b *Backoff) NoteUseful() { b.penalty = b.penalty * 3 / 4 }
