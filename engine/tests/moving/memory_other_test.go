//go:build !linux

package moving

// allocate returns memory on the Go heap, because this test knows no other on this system.
func allocate(size int64) ([]byte, func() error, error) {
	return make([]byte, size), func() error { return nil }, nil
}
