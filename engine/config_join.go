package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/join"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// checkJoin validates [Config].Join, JoinExpect and JoinAsLearner.
func (c *Config) checkJoin() error {
	switch {
	case c.JoinExpect < 0 || c.JoinExpect > join.ExpectMax:
		return fault.Config("JoinExpect", c.JoinExpect, fmt.Sprintf("0 to %d", join.ExpectMax))
	case c.JoinExpect > 0 && len(c.Join) == 0:
		return fault.Config("JoinExpect", c.JoinExpect, "0 without Join, or the addresses of the nodes in Join")
	case c.JoinAsLearner && len(c.Join) == 0:
		return fault.Config("JoinAsLearner", true, "false without Join, or the addresses of the nodes in Join")
	case len(c.Join) == 0:
		return nil
	case c.JoinAsLearner && c.JoinExpect > 0:
		return fault.Config("JoinExpect", c.JoinExpect,
			"0 with JoinAsLearner, since the nodes that form a cluster are its voters")
	case c.JoinAsLearner && c.Witness:
		return fault.Config("JoinAsLearner", true, "false for a witness, which is only there to vote")
	case c.JoinExpect > 0 && c.Witness:
		return fault.Config("JoinExpect", c.JoinExpect, "0 for a witness, which joins an existing cluster")
	case c.Transport != nil:
		return fault.Config("Join", c.Join,
			"none when a Transport is given, since joining needs the built-in TCP transport")
	case c.Log != nil:
		return fault.Config("Join", c.Join, "none when a Log is given: joining needs Dir")
	case c.Dir == "":
		return fault.Config("Dir", `""`, "a directory")
	}
	for _, address := range c.Join {
		if err := (*netio.TCP)(nil).CheckAddress(address); err != nil {
			return fault.Config("Join", address, "host:port for each member, such as 10.0.0.1:7001")
		}
	}
	return nil
}

// Generated node IDs lie above those that people choose, and are exact in JSON numbers.
const drawnIDMin, drawnIDEnd = 1 << 32, 1 << 40

// setNodeID sets the ID of a node that was given none. It uses the ID in the data directory, or
// generates one, which the log then stores.
func (c *Config) setNodeID() error {
	if !c.generatesID() {
		return nil
	}
	owner, err := wal.ReadOwner(c.dataFS(), c.Dir)
	c.NodeID = cmp.Or(owner.Node, drawNodeID())
	c.generatedID = true
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func drawNodeID() codec.NodeID { return codec.NodeID(drawnIDMin + rand.Uint64N(drawnIDEnd-drawnIDMin)) }

func isDrawn(id codec.NodeID) bool { return id >= drawnIDMin && id < drawnIDEnd }

// explainDrawnID adds advice to the error of a start whose directory has a generated ID instead of
// the configured one.
func (c *Config) explainDrawnID(err error) error {
	if c.NodeID == 0 || !errors.Is(err, wal.ErrIdentity) {
		return err
	}
	owner, readErr := wal.ReadOwner(c.dataFS(), c.Dir)
	if readErr != nil {
		return err
	}
	onlyIDDiffers := owner.ClusterID == c.ClusterID && owner.Node != c.NodeID
	if !onlyIDDiffers || !isDrawn(owner.Node) {
		return err
	}
	return fmt.Errorf("%w; an earlier start without a node ID probably generated ID %d: "+
		"start without an ID to keep it, or, if the node never became a member of a cluster, delete the directory",
		err, owner.Node)
}

// checkFounders validates [GroupConfig].Founders, and returns a copy of them.
func (c *Config) checkFounders(nodes []Node) ([]Node, error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	if len(c.Join) == 0 {
		return nil, fault.Config("Founders", fmt.Sprintf("%d nodes", len(nodes)),
			"none without Join: call Initialize instead")
	}
	m := NewMembership(nodes...)
	for i := range m.Nodes {
		m.Nodes[i].Promote = false // they are voters already
	}
	if err := live.PrepareFirst(&m); err != nil {
		return nil, fmt.Errorf("GroupConfig.Founders: %w", err)
	}
	for _, n := range m.Nodes {
		if err := (*netio.TCP)(nil).CheckAddress(n.Address); err != nil {
			return nil, fault.Config("Founders", n.Address, fmt.Sprintf("host:port as the address of node %d", n.ID))
		}
	}
	return m.Nodes, nil
}
