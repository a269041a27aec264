package snapshots

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/shipment"
)

// Env runs a group's work outside the rounds of its member. None of its functions but Sleep may
// block.
type Env struct {
	// Send sends packets on the snapshot stream.
	Send func([]codec.Packet)
	// Run runs a job that may wait for a disk. Post runs a function in the next round, or returns
	// false if there will be none.
	Run  func(job func())
	Post func(func()) bool
	// Sleep lets a job wait for a time, which may be 0, and other work run meanwhile. It fails if
	// the context ends.
	Sleep func(context.Context, time.Duration) error
	// Drive runs senders and the receiver.
	Drive shipment.Driver
	// Wake requests a round soon.
	Wake func()
	// Now is the time, for rate limits and progress.
	Now shipment.Clock
	// Tell receives each notice. Logger must not be nil.
	Tell   func(contract.Event)
	Logger *slog.Logger
	// RunAhead is like Run, but waits until the job has called reached, for at most limit. It reports
	// whether the job has. It is nil if no job can run while its caller waits.
	RunAhead func(limit time.Duration, job func(reached func())) bool
	// Meters have timers of their own, so a simulation leaves them zero.
	Meters Meters
}
