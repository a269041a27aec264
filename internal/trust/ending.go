package trust

import (
	"errors"
	"io"
	"net"
)

// IsBroken reports whether a TLS handshake failed because the connection ended or timed out, not
// because of an alert.
func IsBroken(err error) bool {
	var op *net.OpError // those made by crypto/tls name no network
	return errors.Is(err, io.EOF) || errors.As(err, &op) && op.Net != ""
}

// IsAlert reports whether the other side ended the connection with a TLS alert.
func IsAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}
