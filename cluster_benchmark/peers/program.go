package peers

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// Library is a library in one configuration.
type Library struct {
	// Target opens it with all nodes in this process.
	measure.Target
	// OpenNode starts a single node, whose peers may start later.
	OpenNode func(NodeConfig) (Standalone, error)
	// Reads lists the kinds of reads that clients in the process of such a node can make.
	Reads []string
}

// Main is the main function of a program around a library. The program makes one measurement or,
// with the argument [node.ChildCommand], runs one node. Main does not return.
func Main(libraries ...Library) {
	if len(os.Args) == 2 && os.Args[1] == node.ChildCommand {
		os.Exit(serveNode(libraries))
	}
	var p measure.Peer
	for _, l := range libraries {
		t := l.Target
		t.Open = l.Start
		p.Targets = append(p.Targets, t)
	}
	measure.Main(p)
}

func serveNode(libraries []Library) (exitCode int) {
	debug.SetGCPercent(measure.GCPercent)
	answer := os.Stdout
	os.Stdout = os.Stderr // a library that prints would break the answer
	var all []node.Library
	for _, l := range libraries {
		all = append(all, l.forNodes())
	}
	if err := node.Child(os.Stdin, answer, result.ThisBuild(), all...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// Start opens the library in this process or, with a process per node, in this one and its
// children.
func (l Library) Start(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
	if !s.Processes {
		return l.Open(ctx, s, site)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return node.OpenProcesses(ctx, s, site, node.Command{Path: self, Args: []string{node.ChildCommand}, Libraries: []node.Library{l.forNodes()}})
}

func (l Library) forNodes() node.Library {
	return node.Library{
		Name: l.Name, Version: l.Library, Configuration: l.Configuration, WALBackend: l.WALBackend, Reads: l.Reads,
		Open: func(cfg node.Config, machine *safety.Machine) (node.Replica, error) {
			n, err := l.OpenNode(NodeConfig{
				ID: cfg.Node, Listen: cfg.Peers, Members: cfg.Members, Dir: cfg.Dir, Read: cfg.Read,
				Forward: cfg.WriteAt == setting.WriteAtAny, Machine: &Machine{Machine: machine},
			})
			if err != nil {
				return nil, err
			}
			return replica{n, cfg.Node, &leaderCounts{}}, nil
		},
	}
}
