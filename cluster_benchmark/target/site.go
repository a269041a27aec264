package target

import (
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/cluster_benchmark/profile"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// Link has the addresses of a node.
type Link struct {
	// Listen is where the node listens, and Address is where its peers dial it. With a delay, a
	// relay lies between them.
	Listen  string `json:"listen"`
	Address string `json:"address"`
	// Clients is where a node in a process of its own listens for clients; "" for any port of
	// loopback.
	Clients string `json:"clients,omitempty"`
	// Launch is a command that stands in for that process, if the node is on another machine.
	Launch []string `json:"launch,omitempty"`
}

// Site is what a target may use until it is closed.
type Site struct {
	// Dir is an empty directory.
	Dir string
	// Links has one for each node, and one more for a node that joins. It is empty if the target
	// may choose.
	Links []Link
	// Profiles are the files of the measurement. Nodes in other processes name theirs after them.
	Profiles profile.Files
}

// NodeDir returns the directory of a node, which does not exist yet.
func (s Site) NodeDir(id codec.NodeID) string {
	return filepath.Join(s.Dir, fmt.Sprintf("node-%d", id))
}

// StateDir returns the directory for the files of a node's state machines.
func (s Site) StateDir(id codec.NodeID) string { return s.NodeDir(id) + "-state" }

// WithLinks returns the site with links for at least so many nodes. Missing ones are free addresses
// without a relay.
func (s Site) WithLinks(nodes int) (Site, error) {
	for len(s.Links) < nodes {
		address, err := loopback.Free()
		if err != nil {
			return s, err
		}
		s.Links = append(s.Links[:len(s.Links):len(s.Links)], Link{Listen: address, Address: address})
	}
	return s, nil
}

// Members returns the addresses at which the first nodes are dialled.
func (s Site) Members(nodes int) map[codec.NodeID]string {
	members := map[codec.NodeID]string{}
	for i, link := range s.Links[:nodes] {
		members[codec.NodeID(i+1)] = link.Address
	}
	return members
}
