package live

import (
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/node"
)

// Insides are the parts of a loop that the tests of package engine look at. Nothing else may.
type Insides struct {
	*node.Life
	Stages    *node.Stages
	Runner    *node.Runner
	Proposals func() host.Proposals
	Obstacle  func() error
}

// InsidesForTests returns them. Most belong to the loop, so use them in [Server.Pause].
func (srv *Server) InsidesForTests() Insides {
	l := srv.loop
	return Insides{&l.Life, &l.Stages, l.Runner, l.Proposals, func() error { return srv.obstacle(l) }}
}
