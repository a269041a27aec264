package host

import (
	"sync/atomic"

	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/share"
	"github.com/millrace/millrace/pipeline"
)

// unflushedBytesMax is what one group's leader may propose before the log has made it durable.
// Writes of other groups wait for that, on this disk and on those of the followers. Beside a group
// that writes 100 MB/s, a write took 5 ms with this limit and 48 ms with 4 MiB. The busy group was
// 2 to 8 % slower.
const unflushedBytesMax = 512 << 10

// uncommittedStep is half of the smallest admission window, so that even many of those add up.
const uncommittedStep = 4 << 10

// Limits are the limits in bytes that the groups of a host share. A group may hold as much of each
// as is still free.
type Limits struct {
	intake, receive, unapplied, forwarded, taken, uncommitted, unpacked *share.Limit
	writes                                                              atomic.Uint64
}

// NewLimits returns limits in bytes. The forward limit applies separately to the proposals that
// this host forwarded and to those that it received.
func NewLimits(intake, receive, unapplied, forward int) *Limits {
	return &Limits{
		intake:      share.NewLimit(intake),
		receive:     share.NewLimit(receive),
		unapplied:   share.NewLimit(unapplied),
		forwarded:   share.NewLimit(forward),
		taken:       share.NewLimit(forward),
		uncommitted: share.NewSum(uncommittedStep),
		unpacked:    share.NewLimit(pipeline.UnpackedBytesMax),
	}
}

// Parts are one group's parts of [Limits]. A group that shares no limits has the zero Parts.
type Parts struct {
	Intake  *share.Part // proposals that wait to be appended
	Receive *share.Part // received packets
	replica.Shared
}

// Group returns the parts of a group that is being opened. The group gives everything back when it
// ends.
func (l *Limits) Group() Parts {
	return Parts{
		Intake:  l.intake.Part(),
		Receive: l.receive.Part(),
		Shared: replica.Shared{
			Unapplied:         l.unapplied.Part(),
			Forwarded:         l.forwarded.Part(),
			Taken:             l.taken.Part(),
			UnflushedBytesMax: unflushedBytesMax,
			Uncommitted:       l.uncommitted.Part(),
			Unpacked:          l.unpacked.Part(),
			Writes:            &l.writes,
		},
	}
}

// GiveBack gives back everything that the group holds, for a member that ends without a last round.
func (p *Parts) GiveBack() {
	for _, part := range []*share.Part{p.Intake, p.Receive, p.Unapplied, p.Forwarded, p.Taken, p.Uncommitted, p.Unpacked} {
		part.Add(-part.Held())
	}
}

// Held returns the bytes that the groups hold of each limit, rounded as [share.Limit.Held] says.
func (l *Limits) Held() (intake, receive, unapplied, forwarded, taken int) {
	return l.intake.Held(), l.receive.Held(), l.unapplied.Held(), l.forwarded.Held(), l.taken.Held()
}
