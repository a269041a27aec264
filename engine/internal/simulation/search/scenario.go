package search

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec"
)

// Scenario is a cluster, the steps that lead to its first state, and the bounds of the search from
// there.
type Scenario struct {
	Name string
	// Effort is the smallest set of scenarios that has this one.
	Effort Effort

	cluster cluster
	// start has the steps after the cluster has formed. They reach a situation that is too deep
	// for the search, or save it the choice of when to copy a disk.
	start  string
	bounds bounds
	// heals is set if each state is checked to heal, which costs most of the time.
	heals bool
}

// Effort names a set of scenarios by the processor time that it takes.
type Effort uint8

// Each set includes the smaller ones.
const (
	Seconds Effort = iota
	Minutes
	Hour
)

// cluster describes the nodes and their settings. Node 2 is the first leader, so that it has peers
// with lower and higher IDs, which order the votes of a term.
type cluster struct {
	first members
	// changes are the memberships that a leader may be asked for. A node that only they name starts
	// with an empty disk.
	changes []members
	// beginnings has one for each node, or none. With them, the search starts before any election.
	beginnings []beginning
	// hosts is set if the nodes are hosts, on which nobody has initialized the group yet; see
	// hosts.go.
	hosts bool
	// witness is 0 for none.
	witness codec.NodeID

	oneLeaderPerTerm, noPreVote, leases bool
	// repeatsTerms stops the clocks. All nodes have the same step, so a restored one leads its lost
	// terms again, and only digests tell its entries apart.
	repeatsTerms bool
}

// members describes a membership, with a digit for each node.
type members struct {
	voters, learners string
	// election and write are the sizes of flexible quorums, 0 for majorities.
	election, write uint32
}

func (m members) String() string {
	list := func(digits string) string { return strings.Join(strings.Split(digits, ""), " ") }
	text := "voters " + list(m.voters)
	if m.learners != "" {
		text += ", learners " + list(m.learners)
	}
	if m.write != 0 {
		text += fmt.Sprintf(", %d elect and %d commit", m.election, m.write)
	}
	return text
}

func (m members) size() int {
	size := 0
	for _, digits := range [...]string{m.voters, m.learners} {
		if digits != "" {
			size = max(size, int(digits[len(digits)-1]-'0'))
		}
	}
	return size
}

func (c *cluster) size() int {
	size := c.first.size()
	for i := range c.changes {
		size = max(size, c.changes[i].size())
	}
	return size
}

func (c *cluster) mode() codec.VoteMode {
	if c.oneLeaderPerTerm {
		return codec.OneLeaderPerTerm
	}
	return codec.SeveralLeadersPerTerm
}

func (c *cluster) membership(of members) *codec.Membership {
	config := codec.VoterConfig{Quorum: codec.QuorumSystem{Kind: codec.QuorumMajority}}
	if of.write != 0 {
		config.Quorum = codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: of.election, Write: of.write}
	}
	m := &codec.Membership{Mode: c.mode()}
	for at, digit := range of.voters + of.learners {
		id := codec.NodeID(digit - '0')
		m.Nodes = append(m.Nodes, codec.Node{ID: id, Address: string(digit), Witness: id == c.witness})
		if at < len(of.voters) {
			config.Voters = append(config.Voters, id)
		}
	}
	slices.SortFunc(m.Nodes, func(a, b codec.Node) int { return cmp.Compare(a.ID, b.ID) })
	m.Configs = []codec.VoterConfig{config}
	return m
}

// Cluster describes the scenario's cluster.
func (s *Scenario) Cluster() string {
	c := &s.cluster
	text := c.first.String()
	if c.witness != 0 {
		text += fmt.Sprint(", witness ", c.witness)
	}
	if c.beginnings != nil {
		text += fmt.Sprint(", imports ", c.beginnings)
	}
	if c.hosts {
		text += fmt.Sprintf(", a new group of %d hosts", c.size())
	}
	if c.oneLeaderPerTerm {
		text += ", one leader per term"
	}
	if c.repeatsTerms {
		text += ", stopped clocks"
	}
	if c.noPreVote {
		text += ", no pre-votes"
	}
	if c.leases {
		text += ", leases"
	}
	return text
}

// Bounds describes the scenario's bounds.
func (s *Scenario) Bounds() string {
	if s.heals {
		return s.bounds.String() + "; with healing"
	}
	return s.bounds.String()
}

func (s *Scenario) startSteps() []step {
	steps, err := parseSteps(s.start, &s.cluster)
	if err != nil {
		panic(fmt.Sprintf("BUG: scenario %s: %v", s.Name, err))
	}
	return steps
}

// begin returns a run in the scenario's first state. t may be nil.
func (s *Scenario) begin(m *memo, t *trace) run {
	r := run{memo: m, left: s.bounds}
	state := "is prepared"
	switch {
	case s.cluster.hosts:
		r.startEmpty()
	case s.cluster.beginnings != nil:
		r.prepare()
	default:
		r.form()
		state = "has formed"
	}
	if r.trace = t; t != nil {
		t.noteChanges(&r)
		t.line("The cluster " + state + ", with " + s.Cluster() + ":")
	}
	for _, next := range s.startSteps() {
		if r.fault == "" {
			r.apply(next)
		}
	}
	if t != nil {
		t.numbered = true
	}
	return r
}

func (r *run) startEmpty() {
	for i := range r.size() {
		r.start(i, 0)
	}
}

// form starts all nodes and elects node 2. Afterwards all members know all entries to be committed.
func (r *run) form() {
	const leader = 1
	r.startEmpty()
	r.give(leader, input{kind: inputInitialize})
	r.give(leader, input{kind: inputCampaign})
	r.settle()
	r.give(leader, input{kind: inputHeartbeat})
	r.settle()
	for _, member := range r.cluster.membership(r.cluster.first).Nodes {
		if !r.leads(leader) || r.node(positionOf(member.ID)).commit != r.logs.length(r.node(leader).log) {
			r.violate("the cluster does not form: node %d has not committed the first leader's entries", member.ID)
		}
	}
}
