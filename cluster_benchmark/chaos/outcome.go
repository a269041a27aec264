package chaos

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// Outcome is the result of a run.
type Outcome struct {
	Options Options
	Started time.Time
	Build   result.Build
	Machine result.Machine
	Missing error         // why disk faults are unavailable on this machine
	Took    time.Duration // how long the clients ran
	Strikes []Strike
	Kinds   []*Kind
	Rate    []uint64     // acknowledged writes in each second
	Syncs   member.Syncs // total over all logs; a lower bound
	Verdict safety.Findings
	Trouble error // the error that ended the run early or prevented reading a state
}

// err returns the reasons why the run failed or proves nothing, nil if all is well.
func (o *Outcome) err() error {
	errs := []error{o.Trouble}
	for _, f := range o.Verdict.Faults {
		errs = append(errs, fmt.Errorf("%w: %s, %s", ErrBroken, f.What, setting.Plural(f.Times, "time")))
	}
	for _, why := range o.Verdict.Unproven {
		errs = append(errs, fmt.Errorf("%w: %s", ErrNoProof, why))
	}
	for _, k := range o.Kinds {
		if k.Cant != nil && k.Injected == 0 && len(o.Options.Faults) > 0 {
			errs = append(errs, fmt.Errorf("%w: %s was asked for: %w", ErrNoProof, k.Name, k.Cant))
		}
		if k.Injected > 0 && k.Hits == 0 {
			errs = append(errs, fmt.Errorf("%w: %s was injected %s and never hit anything", ErrNoProof, k.Name, setting.Plural(k.Injected, "time")))
		}
	}
	return errors.Join(errs...)
}

func noDisks(why error) string {
	return fmt.Sprintf("no full, hanging or failing disks and no power loss, since nodes keep their data in folders: %v", why)
}

func (o *Outcome) title() string {
	nodes := fmt.Sprint(o.Options.Nodes, " nodes")
	if o.Options.Groups > 1 {
		nodes += fmt.Sprintf(", %d groups", o.Options.Groups)
	}
	if net := o.Options.Net; net != "" && net != setting.NetTCP {
		nodes += ", net " + net
	}
	if wal.Backend(o.Options.WALBackend) == wal.BackendTidwall {
		nodes += ", wal-backend " + o.Options.WALBackend
	}
	if o.Options.Compression != codec.CompressionNone {
		nodes += ", compression " + o.Options.Compression.String()
	}
	return fmt.Sprintf("%s, %v of injected faults, seed %d", nodes, o.Took.Round(time.Second), o.Options.Seed)
}

// proven summarizes a successful run.
func (o *Outcome) proven() string {
	return fmt.Sprintf("Proven: all %s acknowledged writes took effect once on every node, at the position reported to the client, and no read was too old.",
		setting.Count(o.Verdict.Appends.Done))
}

// paths says how the logs were written, which also depends on the file system, kernel and load.
func (o *Outcome) paths() string {
	s := &o.Syncs
	return fmt.Sprintf("Log syncs counted: %s buffered (%s through io_uring), %s direct (%s through io_uring).",
		setting.Count(int(s.Buffered)), setting.Count(int(s.BufferedRing)), setting.Count(int(s.Direct)), setting.Count(int(s.DirectRing)))
}

// tables returns the calls, the faults that were injected, and those that were not.
func (o *Outcome) tables() (calls, tried, untried *report.Table) {
	ofGroup := ""
	if o.Options.Groups > 1 {
		ofGroup = " of one group"
	}
	calls = &report.Table{ID: "calls", Title: "Calls of the clients", About: "“Not done” certainly had no effect. “Unknown” had no answer, and may have had one.", Head: "calls",
		Columns: []report.Column{{Title: "done"}, {Title: "not done"}, {Title: "unknown"}}}
	for _, c := range []struct {
		name string
		safety.Count
	}{{"writes", o.Verdict.Appends}, {"linearizable reads", o.Verdict.Reads}, {"stale reads", o.Verdict.StaleReads}} {
		calls.Add(c.name, fmt.Sprint(c.Done), fmt.Sprint(c.NotDone), fmt.Sprint(c.Unknown))
	}
	about := report.Column{Title: "description", Words: true, Far: 3} // there is no room for it on a terminal
	tried = &report.Table{ID: "faults", Title: "Faults", Head: "fault", Columns: []report.Column{about, {Title: "injected"}, {Title: "hit"}, {Title: "longest silence"}},
		About: fmt.Sprintf("Hit: the packets, processes, disks, bytes or calls that a fault affected. Silence: the time without an answer to any write%s, between the fault and the recovery of all nodes.", ofGroup)}
	untried = &report.Table{ID: "untried", Folded: true, Head: "not tried", Columns: []report.Column{about, {Title: "reason", Words: true}}}
	if o.Missing != nil {
		untried.About = noDisks(o.Missing)
	}
	for _, k := range o.Kinds {
		switch {
		case k.Cant != nil && k.Injected == 0:
			untried.Add(k.Name, k.About, k.Cant.Error())
		case k.Injected == 0:
			untried.Add(k.Name, k.About, "the time was up")
		default:
			tried.Add(k.Name, k.About, fmt.Sprint(k.Injected), fmt.Sprint(k.Hits), k.Silence.Round(10*time.Millisecond).String())
		}
	}
	untried.Title = setting.Plural(len(untried.Rows), "fault") + " not tried"
	return calls, tried, untried
}

// Table prints the outcome.
func (o *Outcome) Table(w io.Writer) {
	calls, tried, untried := o.tables()
	fmt.Fprintln(w, o.title())
	for _, table := range []*report.Table{calls, tried, untried} {
		if len(table.Rows) > 0 {
			fmt.Fprintln(w)
			table.Print(w, false)
		}
	}
	fmt.Fprintf(w, "\n%s\n%s\n", tried.About, o.paths())
	for _, f := range o.Verdict.Faults {
		fmt.Fprintf(w, "\nBROKEN: %s, %s\n", f.What, setting.Plural(f.Times, "time"))
		for _, e := range f.Examples {
			fmt.Fprintln(w, "    "+strings.ReplaceAll(e, "\n", "\n    "))
		}
	}
	if o.err() == nil {
		fmt.Fprintf(w, "\n%s\n", o.proven())
	}
}

// Page writes the outcome as a self-contained HTML page.
func (o *Outcome) Page(w io.Writer) error {
	build, machine := report.Conditions(o.Build, o.Machine)
	calls, tried, untried := o.tables()
	p := report.Page{
		Title: "Chaos", Lead: o.title(), About: []string{machine, build + ", " + o.Started.UTC().Format("2006-01-02 15:04 UTC"), o.paths()}, Wrong: "This run proves nothing",
		Timeline: &report.Timeline{Unit: "writes/s", Took: o.Took.Seconds(), Rate: o.Rate,
			About: "Acknowledged writes in each second, and below them each fault, from when it was injected until every node had caught up again. Point at a bar to see which nodes it hit."},
		Tables: []*report.Table{tried, untried, calls},
	}
	for _, f := range o.Verdict.Faults {
		p.Wrong = "The cluster broke a promise"
		p.Problems = append(p.Problems, report.Saying{Text: fmt.Sprintf("%s, %s", f.What, setting.Plural(f.Times, "time")), Examples: f.Examples})
	}
	if err := o.err(); err == nil {
		p.Proven = o.proven()
	} else {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			if !strings.HasPrefix(line, ErrBroken.Error()) {
				p.Problems = append(p.Problems, report.Saying{Text: line})
			}
		}
	}
	for _, k := range o.Kinds {
		row := report.Bars{Name: k.Name}
		for _, s := range o.Strikes {
			if slices.Contains(s.Kinds, k.Name) {
				row.Bars = append(row.Bars, report.Bar{From: s.From.Seconds(), To: s.To.Seconds(), About: fmt.Sprintf("%.1f to %.1f s: %s", s.From.Seconds(), s.To.Seconds(), s.Whom)})
			}
		}
		if len(row.Bars) > 0 {
			p.Timeline.Rows = append(p.Timeline.Rows, row)
		}
	}
	return p.Write(w)
}
