//go:build !linux

package meter

import (
	"errors"
	"io"
)

// Child fails, since the meter needs Linux.
func Child(io.Reader, io.Writer) error { return errors.ErrUnsupported }
