package shipment

import (
	"errors"

	"github.com/millrace/millrace/internal/fate"
)

// ErrRefused is wrapped by the error of a sender whose peer can't accept the snapshot. A retry may
// succeed.
var ErrRefused = errors.New("the peer refused the snapshot")

// ErrDamaged is wrapped together with [ErrRefused] if the snapshot failed verification at the peer,
// or has a format version that the peer does not know, which a damaged byte may also cause. The
// sender's copy should be verified.
var ErrDamaged = errors.New("the snapshot failed verification")

// ErrSuperseded is wrapped by the error of a sender whose peer follows a greater vote.
var ErrSuperseded = errors.New("the peer follows another leader")

// ErrAbandoned is wrapped by the error of a sender whose snapshot failed while it was written. The
// peer is not to blame.
var ErrAbandoned error = fate.Label("the snapshot was not completed")

// ErrSilent is wrapped by the error of a sender whose peer has not answered for
// [SenderConfig.SilenceMax].
var ErrSilent = errors.New("the peer does not answer")
