//go:build released

package member

import (
	"context"
	"errors"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Tests of upgrades build nodes with the engines of released commits. This file stands in for what
// the oldest of them, 0.1, lacks.

var errNewer = errors.New("this engine can't do that yet")

type host struct{}

func openHost(*Config) (*host, error)                            { return nil, errNewer }
func (*host) join(codec.GroupID, *machine) (*engine.Raft, error) { return nil, errNewer }
func (*host) Close() error                                       { return nil }

func (*Node) prepare() error { return nil }

func (m *replica) spread(context.Context, *request) ([]byte, error) { return nil, errNewer }
func (m *replica) leave(context.Context, *request) ([]byte, error)  { return nil, errNewer }
func (m *replica) syncs(context.Context, *request) ([]byte, error)  { return nil, errNewer }

func (m *replica) once(ctx context.Context, id engine.SessionID, serial uint64, data []byte) (engine.Result, error) {
	session, err := engine.ResumeSession(m.raft, engine.SessionState{ID: id, Next: serial + 1, Open: []uint64{serial}}, engine.Forwarding())
	if err != nil {
		return engine.Result{}, err
	}
	return session.Retry(ctx, serial, data)
}

func (m *replica) clusterLevel() uint64 { return 0 }

// classOf is for engines without classes. The outcome of a call is then all that its error tells.
func classOf(error) int { return 0 }
