package host

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/optional"
)

// Groups returns the groups in a log, and which of them were removed. It returns none for a custom
// log that can't list its groups.
func Groups(log contract.Log) (all, removed []codec.GroupID) {
	if l, ok := log.(optional.GroupLister); ok {
		return l.Groups(), l.GroupsRemoved()
	}
	return nil, nil
}

// RegisterGroups tells the registry the groups in a log, if the log can list them.
func RegisterGroups(log contract.Log, registry *identity.Registry) {
	if l, ok := log.(optional.GroupLister); ok {
		registry.SetGroups(l.Groups())
	}
}

// Has is [Groups] for one group. With the engine's own logs, it does not visit the others.
func Has(log contract.Log, group codec.GroupID) (has, removed bool) {
	if l, ok := log.(optional.GroupFinder); ok {
		return l.HasGroup(group)
	}
	all, gone := Groups(log)
	return slices.Contains(all, group), slices.Contains(gone, group)
}

// Held returns the groups in a log that were not removed.
func Held(log contract.Log) []codec.GroupID {
	all, _ := Groups(log)
	return slices.DeleteFunc(all, func(group codec.GroupID) bool {
		_, removed := Has(log, group)
		return removed
	})
}

// Remove removes a group that is not open from the log, and returns once that is durable. If the
// log fails, Remove also passes the error to failed.
func Remove(log contract.Log, registry *identity.Registry, group codec.GroupID, failed func(error)) error {
	// The log may report a failure in addition to the result that is awaited.
	durable := make(chan error, 2)
	g, state, err := log.Group(group, func(seq uint64, err error) {
		if err != nil {
			failed(err)
		}
		if err != nil || seq > 0 {
			select {
			case durable <- err:
			default:
			}
		}
	})
	if err != nil {
		return err
	}
	// Store the registry's record before the removal. After a crash in between, the group's next
	// member on this host would otherwise not know where the removed log ended.
	registry.Leave(group, &state, func(err error) { durable <- err })
	if err = <-durable; err == nil {
		g.Submit(&codec.LogWrite{Seq: 1, Remove: true})
		err = <-durable
	}
	if c, ok := g.(optional.GroupCloser); ok {
		err = errors.Join(err, c.Close())
	}
	return err
}

// Log is one group's part of a log that several groups share.
//
// Owner: the group's node, which opens and closes it.
type Log struct {
	contract.Log                   // the shared one
	group        contract.GroupLog // nil before Group has returned it
}

// NewLog returns the part of a group that is not open.
func NewLog(shared contract.Log) *Log { return &Log{Log: shared} }

// Group implements [contract.Log].
func (l *Log) Group(id codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(id, flushed)
	if err == nil {
		l.group = group
	}
	return group, state, err
}

// Close implements [contract.Log]. It makes everything that the group has submitted durable, and
// leaves the shared log open, so that the group can be opened again.
func (l *Log) Close() error {
	group := l.group
	l.group = nil
	if c, ok := group.(optional.GroupCloser); ok {
		return c.Close()
	}
	return nil
}
