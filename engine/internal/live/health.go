package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
)

// NameAbsent adds the silent voters to the error of a read that no quorum confirmed.
func (srv *Server) NameAbsent(err error) error {
	if !errors.As(err, new(*contract.QuorumError)) {
		return err
	}
	// The caller's time is over, so wait only briefly for the loop.
	ctx, cancel := context.WithTimeout(context.Background(), srv.Config.HeartbeatInterval)
	defer cancel()
	absent, _ := srv.ask(ctx, func(l *loop) []codec.NodeID { return l.Member.Absent() })
	return withAbsent(err, absent)
}

// withAbsent adds to an error the silent voters without which there is no quorum.
func withAbsent(err error, absent []codec.NodeID) error {
	if len(absent) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, replica.QuorumLacks(absent))
}

// AskObstacle returns what keeps the node from being ready, as the loop knows it. err says why the
// node is not a
func (srv *Server) AskObstacle(ctx context.Context) (obstacle, err error) {
	obstacle, err = srv.ask(ctx, srv.obstacle)
	if err != nil && !errors.Is(err, contract.ErrStopped) {
		err = fmt.Errorf("%s does not answer: %w", srv.Name(), err)
	}
	if err == nil {
		err = cmp.Or(TransportAlive(srv.Owner.Transport), srv.SelfCall())
	}
	return obstacle, err
}

// obstacle returns what keeps this node from being ready, as far as it knows without asking others.
func (srv *Server) obstacle(l *loop) error {
	id := srv.Config.Node
	s := l.Member.Status()
	now := l.Now()
	publishedStatus := l.Member.PublishedStatus()
	if err := srv.Intake.Err(); err != nil {
		return err // the node is closing
	}
	if publishedStatus.Removed != nil {
		return publishedStatus.Removed
	}
	if !publishedStatus.Has(id) && publishedStatus.Excluded == nil {
		return fmt.Errorf("%s is %w: %s", srv.Name(), contract.ErrNotMember, publishedStatus.Why())
	}
	if waits := l.Member.DiskWaits(now); waits >= srv.Config.ElectionTimeoutMin {
		return &contract.DiskStallError{Node: id, Waits: waits}
	}
	if err := srv.Withheld(); err != nil {
		return err
	}
	switch {
	case publishedStatus.Leader.ID == 0:
		return publishedStatus.NotLeading()
	case publishedStatus.BelowFloor:
		return fmt.Errorf("%s is not ready: %s", srv.Name(), publishedStatus.FloorBlocks())
	case !l.Member.Core().HearsLeader(now):
		err := &contract.QuorumError{Node: id, Leader: s.Leader, Waited: srv.Config.ElectionTimeoutMin, Group: srv.GroupInErrors()}
		return withAbsent(err, l.Member.Absent())
	case l.Member.AwaitsVoters():
		return fmt.Errorf("%s has just started, and counts in no quorum until all voters have answered, "+
			"or their time is up", srv.Name())
	case s.WantsSnapshot:
		return fmt.Errorf("%s waits for a snapshot from its leader: %w", srv.Name(), ErrNoState)
	case l.Snapshots.State().Installing:
		return fmt.Errorf("%s is loading a snapshot into its state machine: %w", srv.Name(), ErrNoState)
	}
	// The group may have yet to rise to the oldest version of this state machine.
	return l.Member.Versions().Check(id, publishedStatus.Membership.RequiredVersion())
}
