package blocks

// Add appends a copy of v to a slice, and returns it. With append alone, Go copies a large element
// twice.
func Add[T any](s *[]T, v *T) *T {
	n := len(*s)
	if n == cap(*s) {
		*s = append(*s, *v)
		return &(*s)[n]
	}
	*s = (*s)[:n+1]
	added := &(*s)[n]
	*added = *v
	return added
}
