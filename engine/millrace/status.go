package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/brief"
)

func statusCommand() *cobra.Command {
	var c cluster
	var wait bool
	cmd := &cobra.Command{
		Use:   "status [NODE...]",
		Short: "Show the members of a running cluster, and which of them don't answer",
		Long: `Show the members of a running cluster, all or those with the given IDs or addresses: role, address, how many entries each is behind the leader, and why
it isn't ready.

With --wait, the command waits until all these members are ready to serve clients, and fails if that takes longer than --timeout. In a rolling
restart or upgrade, run it before each node:

  millrace status --wait && systemctl restart my-program

It also waits for a named node that has yet to join. Without names, it waits only for the current members.

Without --wait, the exit code is 0 if any node answers. To check once whether all members are ready, use --wait --timeout 0s.

If a leader has uncommitted entries, the command watches it until it commits one. After 5 seconds, it reports that the leader commits nothing, in JSON as
"writes_stuck". The members may still be ready, since they can serve reads, so this doesn't affect the exit code. The watch is skipped if --timeout
leaves no time for it.

If the program has several groups, each gets a line. --group shows the members of one, or waits for a node to join that one.`,
		Example: `  millrace status --at 10.0.0.1:8001
  millrace status --wait 10.0.0.4:7001 && millrace remove 10.0.0.3:7001
  millrace status --json | jq '.members[] | select(.ready | not)'
  for group in $(millrace status 3 --json | jq .group); do millrace replace 3 4=10.0.0.4:7001 --group $group; done`,
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			deadline := time.Now().Add(c.timeout)
			reports, err := c.reports(ctx, cmd.ErrOrStderr(), args, wait)
			end := startProgress(cmd.ErrOrStderr(), "waiting for a commit", func() string { return "" })
			c.markStuck(ctx, reports, deadline)
			end()
			switch {
			case len(reports) == 0:
				return err
			case c.asJSON:
				for _, r := range reports {
					err = errors.Join(err, printJSON(cmd.OutOrStdout(), r))
				}
			case len(reports) == 1:
				reports[0].write(cmd.OutOrStdout(), c.group != 0)
			default:
				writeGroups(cmd.OutOrStdout(), reports)
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until they are ready")
	c.completeMembers(cmd, anyNumber)
	c.addFlags(cmd, "stop waiting after this `duration`")
	return cmd
}

// report is the state of a cluster. Its JSON form is part of the interface of this program.
type report struct {
	// Level is the protocol level that every member needs.
	Level engine.Level `json:"level,omitempty"`
	// Rules is the version of the group's state machine.
	Rules      engine.RuleVersion `json:"rules,omitempty"`
	Cluster    string             `json:"cluster"`
	Group      engine.GroupID     `json:"group"`
	Leader     engine.NodeID      `json:"leader,omitempty"` // 0 if none answers
	Term       engine.Term        `json:"term"`
	Ready      bool               `json:"ready"` // true if all Members are ready
	OneMayFail bool               `json:"one_may_fail"`
	Quorum     []string           `json:"quorum"`
	Problem    string             `json:"problem,omitempty"` // why there is no leader
	Members    []reportMember     `json:"members"`
	Others     []engine.NodeID    `json:"not_members,omitempty"` // nodes that answered but are not members
	// WritesStuck means that the leader had uncommitted entries, and committed none for stuckAfter.
	WritesStuck bool `json:"writes_stuck,omitempty"`

	leader view // zero if none answers
	others []view
}

type reportMember struct {
	admin.Member
	State    string       `json:"state,omitempty"` // role at the moment: leader, follower, candidate or learner; "" if it doesn't answer
	Ready    bool         `json:"ready"`
	NotReady string       `json:"not_ready,omitempty"`
	Version  string       `json:"version,omitempty"`
	Level    engine.Level `json:"level,omitempty"` // its protocol level
	// OldestRules and NewestRules are the versions of its state machine, and RulesMax is what it holds the group back to.
	OldestRules engine.RuleVersion `json:"oldest_rules,omitempty"`
	NewestRules engine.RuleVersion `json:"newest_rules,omitempty"`
	RulesMax    engine.RuleVersion `json:"rules_max,omitempty"`
	// NeededRules is the oldest version that its data needs.
	NeededRules engine.RuleVersion `json:"needed_rules,omitempty"`
	// Difference is set if its results have differed from the log.
	Difference *admin.Difference `json:"difference,omitempty"`
	// First to Last are the entries in its log, Snapshot is the last one in its newest snapshot.
	First     engine.Index `json:"first,omitempty"`
	Last      engine.Index `json:"last,omitempty"`
	Committed engine.Index `json:"committed,omitempty"`
	Applied   engine.Index `json:"applied,omitempty"`
	Snapshot  engine.Index `json:"snapshot,omitempty"`
}

// reports describes each group with the named members, or with all. If wait is set, it asks until
// they are ready, and may return both reports and an error.
func (c *cluster) reports(ctx context.Context, stderr io.Writer, names []string, wait bool) ([]*report, error) {
	var why reason
	end := startProgress(stderr, "asking the nodes", why.String)
	defer end()
	pause := time.NewTicker(200 * time.Millisecond)
	defer pause.Stop()
	for began := time.Now(); ; {
		var reports []*report
		all, err := c.surveyAll(ctx)
		if err == nil && wait {
			err = yetToJoin(all, names)
		}
		if err == nil {
			if reports, err = reportAll(all, names); err != nil || !wait || !slices.ContainsFunc(reports, func(r *report) bool { return !r.Ready }) {
				return reports, err
			}
			err = unready(reports)
		}
		if !wait || isFinal(err) {
			return nil, err
		}
		if time.Since(began) > c.timeout {
			return reports, fmt.Errorf("gave up after %v: %w", c.timeout, err)
		}
		if ctx.Err() == nil {
			why.set(err)
		}
		select {
		case <-pause.C:
		case <-ctx.Done():
			return reports, errors.New(strings.TrimSuffix("interrupted: "+why.String(), ": "))
		}
	}
}

// yetToJoin returns an error for the named nodes that are in no group. It is a usage error only
// if a name is neither an ID nor an address, so that waiting can't help.
func yetToJoin(all []*survey, names []string) error {
	var missing []string
	for _, name := range names {
		if isMember(all, name) {
			continue
		}
		id, notID := strconv.ParseUint(name, 10, 64)
		_, _, notAddress := net.SplitHostPort(name)
		if (notID != nil || id == 0) && notAddress != nil {
			return noMember(name, all[0].best.Cluster)
		}
		missing = append(missing, strconv.Quote(name))
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("not yet in cluster %s: %s; name a node by its ID or its address for other nodes",
		oneLine(all[0].best.Cluster), strings.Join(missing, " "))
}

// isMember reports whether any group has the named member.
func isMember(all []*survey, name string) bool {
	return slices.ContainsFunc(all, func(s *survey) bool { return s.member(name) != nil })
}

// unready returns an error that names members that are not ready.
func unready(reports []*report) error {
	var names []string
	for _, r := range reports {
		for i := range r.Members {
			if id := fmt.Sprint(r.Members[i].ID); !r.Members[i].Ready && !slices.Contains(names, id) {
				names = append(names, id)
			}
		}
	}
	return errors.New(strings.TrimSuffix("not every member is ready: "+strings.Join(names, " "), ": "))
}

// reportAll leaves out groups without any of the named members. Each name must be that of a member
// somewhere.
func reportAll(all []*survey, names []string) (reports []*report, err error) {
	for _, name := range names {
		if !isMember(all, name) {
			return nil, noMember(name, all[0].best.Cluster)
		}
	}
	for _, s := range all {
		members := s.best.Members
		if len(names) > 0 {
			members = slices.DeleteFunc(slices.Clone(members), func(m admin.Member) bool {
				return !slices.ContainsFunc(names, func(name string) bool { return isNamed(&m, name) })
			})
		}
		if len(members) > 0 || len(names) == 0 {
			reports = append(reports, s.report(members, len(names) == 0))
		}
	}
	return reports, nil
}

// report describes some members, and nodes that are not members if others is set.
func (s *survey) report(members []admin.Member, others bool) *report {
	r := &report{
		Cluster: s.best.Cluster, Group: s.best.Group, Term: s.best.Term, OneMayFail: s.best.OneMayFail, Quorum: s.best.Quorum, Ready: len(members) > 0,
	}
	if leader, err := s.leader(); err != nil {
		r.Problem = err.Error()
	} else {
		r.Leader, r.leader = leader.status.Node, leader
	}
	for i := range members {
		m := reportMember{Member: members[i]}
		v := s.of(&m.Member)
		switch {
		case v.err != nil:
			m.NotReady = strings.TrimSpace("no answer at "+v.address) + ": " + v.err.Error()
		default:
			m.Admin, m.State, m.NotReady, m.Version = v.address, v.status.Role, v.status.NotReady, v.status.Version
			if m.Difference, m.NeededRules = v.status.Difference, v.status.NeededRules; m.withholds() {
				m.NotReady = v.status.Diverged
			}
			m.OldestRules, m.NewestRules, m.RulesMax, r.Rules = v.status.OldestRules, v.status.NewestRules, v.status.RulesMax, max(r.Rules, v.status.GroupRules)
			m.Level, r.Level = v.status.Level, max(r.Level, v.status.ClusterLevel)
			m.First, m.Last, m.Committed, m.Applied, m.Snapshot = v.status.First, v.status.Last, v.status.Committed, v.status.Applied, v.status.Snapshot
		}
		if m.NotReady == "" { // a node that hung for long may not know yet what it missed
			m.NotReady = unheard(&m.Member)
		}
		if m.NotReady == "" && m.ApplyBehind {
			m.NotReady = "its state machine is behind"
		}
		if m.NotReady == "" && m.Promote {
			m.NotReady = "it is about to become a voter"
		}
		m.Ready = m.NotReady == ""
		r.Ready = r.Ready && m.Ready
		r.Members = append(r.Members, m)
	}
	for _, v := range s.views {
		member := func(m admin.Member) bool { return m.ID == v.status.Node && s.of(&m).status.Address == v.status.Address }
		if v.err == nil && others && !slices.ContainsFunc(s.best.Members, member) {
			r.Others, r.others = append(r.Others, v.status.Node), append(r.others, v)
		}
	}
	return r
}

// write prints the report as text. It includes the group if the user named one.
func (r *report) write(w io.Writer, named bool) {
	fmt.Fprintf(w, "cluster %s, ", oneLine(r.Cluster))
	if named || r.Group != 1 {
		fmt.Fprintf(w, "group %d, ", r.Group)
	}
	if r.Leader == 0 {
		fmt.Fprintln(w, oneLine(r.Problem))
	} else {
		fmt.Fprintf(w, "led by node %d; %s\n", r.Leader, r.outlook())
	}
	t, taken := newTable("node", "role", "address", "behind", "state"), 0
	for i := range r.Members {
		m := &r.Members[i]
		behind := ""
		if r.Leader != 0 { // only a leader knows
			behind = fmt.Sprint(m.Behind)
		}
		t.AppendRow(table.Row{m.ID, cell(m.role()), cell(m.Address), behind, cell(m.condition())})
		taken = max(taken, len(m.Address))
	}
	for _, v := range r.others {
		state := v.status.NotReady
		if r.Leader != 0 && len(v.status.Members) > 0 { // it may not have noticed yet
			state = "it was removed: stop it, and delete its data"
		}
		if i := slices.IndexFunc(r.Members, func(m reportMember) bool { return m.ID == v.status.Node }); i >= 0 {
			state = "the member with this ID is another process: stop this one, which may run on a copy of its data"
			if !onDiskOf(&v.status, &r.Members[i].Member) {
				state = "the member with this ID has another data directory: stop this one, which belongs to a cluster of its own"
			}
		}
		t.AppendRow(table.Row{v.status.Node, "no member", cell(v.status.Address), "", cell(state)})
		taken = max(taken, len(v.status.Address))
	}
	writeTable(w, t, taken+34, table.ColumnConfig{Name: "behind", Align: text.AlignRight})
	writeVersions(w, r)
	writeDifferences(w, r)
	if r.WritesStuck {
		fmt.Fprintln(w, stuckAdvice)
	}
}

// writeVersions prints the version and protocol level of the members that have answered, with one
// line for all that are alike.
func writeVersions(w io.Writer, reports ...*report) {
	var kinds []string
	nodes, needed := map[string][]engine.NodeID{}, engine.Level(0)
	for _, r := range reports {
		needed = max(needed, r.Level)
		for i := range r.Members {
			m := &r.Members[i]
			kind := fmt.Sprintf("version %s, protocol level %d", oneLine(cmp.Or(m.Version, "unknown")), m.Level)
			if m.Level == 0 || slices.Contains(nodes[kind], m.ID) {
				continue
			}
			if nodes[kind] == nil {
				kinds = append(kinds, kind)
			}
			nodes[kind] = append(nodes[kind], m.ID)
		}
	}
	for _, kind := range kinds {
		fmt.Fprintf(w, "%s (the cluster needs %d): %s\n", kind, needed, strings.Trim(fmt.Sprint(nodes[kind]), "[]"))
	}
	writeRules(w, reports)
}

// writeRules prints the versions of the state machines, unless all have only the first.
func writeRules(w io.Writer, reports []*report) {
	nodes, versioned := map[string][]engine.NodeID{}, false
	needed := map[engine.NodeID]engine.RuleVersion{}
	var unknown []engine.NodeID
	for _, r := range reports {
		for i := range r.Members {
			m := &r.Members[i]
			kind := fmt.Sprintf("rule versions %d to %d", m.OldestRules, m.NewestRules)
			if m.RulesMax != 0 {
				kind += fmt.Sprintf(", held at %d", m.RulesMax)
			}
			kind += fmt.Sprintf(" (version %d is in force)", r.Rules)
			versioned = versioned || m.NewestRules > 1
			if m.NewestRules != 0 && !slices.Contains(nodes[kind], m.ID) {
				nodes[kind] = append(nodes[kind], m.ID)
			}
			if m.NeededRules != 0 {
				needed[m.ID] = olderVersion(needed[m.ID], m.NeededRules)
			} else if m.Role != "witness" && !slices.Contains(unknown, m.ID) {
				unknown = append(unknown, m.ID)
			}
		}
	}
	if !versioned {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(needed)) {
		kind := fmt.Sprintf("the data needs rule version %d", needed[id])
		nodes[kind] = append(nodes[kind], id)
	}
	if unknown != nil {
		nodes["the rule version that the data needs is not known for"] = unknown
	}
	for _, kind := range slices.Sorted(maps.Keys(nodes)) {
		fmt.Fprintf(w, "%s: %s\n", kind, strings.Trim(fmt.Sprint(nodes[kind]), "[]"))
	}
}

func (m *reportMember) withholds() bool { return m.Difference != nil && m.Difference.Withheld }

// writeDifferences names the nodes whose results have differed from the log.
func writeDifferences(w io.Writer, reports ...*report) {
	const withheld, varying = "results differ from the log, so the state is withheld", "results vary, so they no longer show a changed rule"
	nodes := map[string][]engine.NodeID{}
	for _, r := range reports {
		for i := range r.Members {
			m, kind := &r.Members[i], varying
			if m.withholds() {
				kind = withheld
			}
			if m.Difference != nil && !slices.Contains(nodes[kind], m.ID) {
				nodes[kind] = append(nodes[kind], m.ID)
			}
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(nodes)) {
		fmt.Fprintf(w, "%s: %s; see \"A node that differs\" in docs/operations.md\n", kind, strings.Trim(fmt.Sprint(nodes[kind]), "[]"))
	}
}

// outlook summarizes the health and fault tolerance of a group that has a leader.
func (r *report) outlook() string {
	switch {
	case r.WritesStuck:
		return r.stuckOutlook()
	case !r.OneMayFail:
		return "one more failure would stop it"
	case !r.Ready:
		return "not every member is ready"
	}
	return "any one node may fail"
}

// writeGroups prints a line for each of several groups.
func writeGroups(w io.Writer, reports []*report) {
	t := newTable("group", "leader", "members", "state")
	var taken, leaderless, stuck, fragile, unready int
	for _, r := range reports {
		var members, absent []string
		for i := range r.Members {
			id := fmt.Sprint(r.Members[i].ID)
			if members = append(members, id); !r.Members[i].Ready {
				absent = append(absent, id)
			}
		}
		leader, state := fmt.Sprint(r.Leader), "ready"
		switch {
		case r.Leader == 0:
			leader, state = "none", r.Problem
			leaderless++
		case r.WritesStuck:
			state = r.outlook()
			stuck++
		case !r.OneMayFail:
			state = r.outlook()
			fragile++
		}
		if len(absent) > 0 {
			state = strings.TrimSuffix("not ready: "+strings.Join(absent, " ")+"; "+state, "; ready")
			unready++
		}
		list := strings.Join(members, " ")
		t.AppendRow(table.Row{r.Group, leader, cell(list), cell(state)})
		taken = max(taken, len(list))
	}
	outlook := "any one node may fail"
	switch {
	case leaderless > 0:
		outlook = fmt.Sprintf("%d have no leader", leaderless)
	case stuck > 0:
		outlook = fmt.Sprintf("in %d of them the leader commits nothing", stuck)
	case fragile > 0:
		outlook = fmt.Sprintf("one more failure would stop %d of them", fragile)
	case unready > 0:
		outlook = "not every member is ready"
	}
	fmt.Fprintf(w, "cluster %s, %d groups; %s\n", oneLine(reports[0].Cluster), len(reports), outlook)
	writeTable(w, t, taken+24, table.ColumnConfig{Name: "leader", Align: text.AlignRight})
	writeVersions(w, reports...)
	writeDifferences(w, reports...)
	if stuck > 0 {
		fmt.Fprintln(w, stuckAdvice)
	}
}

// cell returns a server's text for a table, where its length would pad every row.
func cell(text string) string { return oneLine(brief.Text(text)) }

func newTable(columns ...any) table.Writer {
	t := table.NewWriter()
	t.SetStyle(table.StyleLight)
	t.Style().Options = table.OptionsNoBordersAndSeparators
	t.AppendHeader(table.Row(columns))
	return t
}

// writeTable prints a table. On a terminal, the column state is broken into lines that fit beside
// the other columns, whose total width is others.
func writeTable(w io.Writer, t table.Writer, others int, columns ...table.ColumnConfig) {
	if width := widthOf(w); width > 0 {
		columns = append(columns, table.ColumnConfig{Name: "state", WidthMax: max(20, width-others), WidthMaxEnforcer: text.WrapSoft})
	}
	t.SetColumnConfigs(columns)
	for line := range strings.Lines(t.Render()) {
		fmt.Fprintln(w, strings.TrimRight(line, " \n"))
	}
}

func (m *reportMember) role() string {
	if m.Role == "voter" && m.State != "learner" { // a voter without its data reports that state
		return cmp.Or(m.State, m.Role)
	}
	return m.Role
}

// unheard returns why the leader doesn't count on a member, "" if it does.
func unheard(m *admin.Member) string {
	switch {
	case m.Lost:
		return "its disk lost entries, replace it"
	case m.Silent:
		return fmt.Sprintf("silent for %v", time.Duration(m.SilentSeconds*float64(time.Second)).Round(time.Second))
	case m.Outpaced:
		return "too slow to catch up, check its network and disk"
	}
	return ""
}

// condition says how a member is doing.
func (m *reportMember) condition() string {
	said := unheard(&m.Member)
	switch {
	case said != "" && said != m.NotReady:
		return said + "; " + m.NotReady
	case said == "" && m.Receives != nil:
		return fmt.Sprintf("has %s of a snapshot of %s", size(m.Receives.Bytes), size(m.Receives.Of))
	}
	return cmp.Or(m.NotReady, "ready")
}

// widthOf returns the columns of a terminal, and 0 for anything else.
func widthOf(w io.Writer) int {
	f, ok := fileOf(w)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}
