package load

import "errors"

// ErrGone is wrapped by errors of [Source.Proposer] if the target will never accept writes again.
// Clients then end early.
var ErrGone = errors.New("target is gone")
