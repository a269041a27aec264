package main

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/session"
)

// dumper prints entries.
type dumper struct {
	out    io.Writer
	asJSON bool
	data   string // one of dataForms

	// columns is the text for leader and kind, which seldom change from one entry to the next.
	leader  engine.LeaderID
	kind    engine.EntryKind
	columns string
	line    []byte // scratch space
}

// dataForms are the values of --data. With text, binary data is printed in hex, or in base64 in
// JSON.
var dataForms = []string{"text", "hex", "base64"}

func dumpCommand() *cobra.Command {
	var asJSON bool
	var node engine.StoppedNode
	var from, to engine.Index
	form := dataForms[0]
	cmd := &cobra.Command{
		Use:   "dump DIRECTORY",
		Short: "Print the entries in a stopped node's log, and describe its snapshot",
		Long: `Print the data of a stopped node: one line that describes its newest snapshot, if there is one, then one line for each entry in its log. All data is
verified first, and nothing is changed. For an export, dump prints only the first line.

A line has the index of the entry, the term and ID of the leader that proposed it, its kind, and its data. Text is printed as it is, with control
codes escaped; other data as hex digits after "hex:". With --json, data is in the field "text", "hex" or "base64", complete and exact.`,
		Example: "  millrace dump kv-data/1 --from 100 --to 200\n  millrace dump kv-data/1 --json | jq -r 'select(.kind == \"normal\").text'",
		RunE: markFailures(func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(dataForms, form) {
				return usagef("--data is %s, want %s", appendReadable(nil, []byte(form)), strings.Join(dataForms, ", "))
			}
			if to != 0 && to < from {
				return usagef("--from %d --to %d, want a range that doesn't end before it begins", from, to)
			}
			node.Dir = args[0]
			counting, end := counted(cmd.ErrOrStderr(), node)
			defer end()
			d, err := describe(counting)
			if err != nil {
				return err
			}
			if d.Group == 0 {
				return usagef("%s belongs to a host with the groups %d: choose one with --group", oneLine(d.Directory), d.Groups)
			}
			if d.Last != nil && from > d.Last.Index {
				return usagef("--from %d, but the log ends with entry %d", from, d.Last.Index)
			}
			if d.Missing != "" || len(d.NeedsFiles) > 0 || isTerminal(cmd.OutOrStdout()) {
				end()
			}
			if d.Missing != "" {
				warnf(cmd.ErrOrStderr(), "the end of the log is missing: %s", d.Missing)
			}
			if len(d.NeedsFiles) > 0 {
				warnf(cmd.ErrOrStderr(), "%s", stateFilesWarning(d.NeedsFiles))
			}
			out := bufio.NewWriterSize(cmd.OutOrStdout(), 64<<10)
			p := &dumper{out: out, asJSON: asJSON, data: form}
			if err := p.snapshot(&d); err != nil {
				return err
			}
			if d.Kind == "node" {
				counting.Group = d.Group
				err = p.entries(counting, from, to, d.Committed)
			}
			if flushed := out.Flush(); flushed != nil {
				return flushed
			}
			return err
		}),
	}
	directories(cmd, 1, 1, "the directory of a stopped node")
	cmd.Flags().Var(positive[engine.Index]{&from, "the index of an entry"}, "from", "`index` of the first entry (default: the first in the log)")
	cmd.Flags().Var(positive[engine.Index]{&to, "the index of an entry"}, "to", "`index` of the last entry (default: the last in the log)")
	cmd.Flags().StringVar(&form, "data", form, "`form` of the data: "+strings.Join(dataForms, ", "))
	_ = cmd.RegisterFlagCompletionFunc("data", cobra.FixedCompletions(dataForms, cobra.ShellCompDirectiveNoFileComp))
	addJSON(cmd, &asJSON)
	addSource(cmd, &node)
	return cmd
}

func (p *dumper) snapshot(d *description) error {
	if d.Snapshot == nil {
		return nil
	}
	if p.asJSON {
		return printJSON(p.out, map[string]any{"snapshot": d.Snapshot})
	}
	_, err := fmt.Fprintf(p.out, "snapshot %v\n", d.Snapshot)
	return err
}

func (p *dumper) entries(n engine.StoppedNode, from, to, committed engine.Index) error {
	said := p.asJSON
	for e, err := range n.ReadLog(from, to) {
		if err != nil {
			return err
		}
		if !said && e.ID.Index > committed {
			said = true
			fmt.Fprintf(p.out, "not known to be committed, from entry %d on:\n", e.ID.Index)
		}
		if err := p.entry(&e, e.ID.Index <= committed); err != nil {
			return err
		}
	}
	return nil
}

// entry is the JSON form of a log entry.
type entry struct {
	position
	Kind      string       `json:"kind"`
	Committed bool         `json:"committed"` // as far as the node knows
	Session   *sessionInfo `json:"session,omitempty"`
	Time      string       `json:"time,omitempty"` // the time of the entries that follow
	Quorum    []string     `json:"quorum,omitempty"`
	Members   []member     `json:"members,omitempty"`
	Text      *string      `json:"text,omitempty"`
	Hex       *string      `json:"hex,omitempty"`
	Base64    *string      `json:"base64,omitempty"`
}

type sessionInfo struct {
	ID     uint64 `json:"id"`
	Op     string `json:"op"` // register, command or close
	Serial uint64 `json:"serial,omitempty"`
}

func (p *dumper) entry(e *engine.Entry, committed bool) error {
	if !p.asJSON && e.Kind == engine.EntryNormal {
		return p.printLine(e, "", e.Data)
	}
	out := entry{position: at(e.ID), Kind: e.Kind.String(), Committed: committed}
	data, about := e.Data, ""
	switch e.Kind {
	case engine.EntryMembership:
		m, _, err := codec.ReadMembership(e.Data)
		if err != nil {
			return fmt.Errorf("entry %v: %w", e.ID, err)
		}
		out.Members, out.Quorum = membersOf(&m)
		data, about = nil, strings.Join(out.Quorum, " and ")
		for _, n := range out.Members {
			about += fmt.Sprintf(", %d at %s", n.ID, n.Address)
		}
	case engine.EntrySession:
		s, err := session.ReadEntry(e.Data)
		if err != nil {
			return fmt.Errorf("entry %v: %w", e.ID, err)
		}
		if s.Session == session.Clock && s.Op == session.OpCommand {
			out.Time = time.UnixMilli(int64(s.Answered)).UTC().Format("2006-01-02T15:04:05.000Z")
			data, about = nil, "time "+out.Time
			break
		}
		if s.Op == session.OpRecord {
			out.Session, data, about = &sessionInfo{Op: s.Op.String()}, nil, "record of results"
			break
		}
		out.Session = &sessionInfo{uint64(s.Session), s.Op.String(), s.Serial}
		data, about = s.Data, fmt.Sprintf("%d %v", s.Session, s.Op)
		if s.Op == session.OpCommand {
			about += fmt.Sprintf(" %d: ", s.Serial)
		}
	}
	if p.asJSON {
		if out.Time == "" && e.Kind != engine.EntryMembership && e.Kind != codec.EntryBlank && (out.Session == nil || out.Session.Serial > 0) {
			out.Text, out.Hex, out.Base64 = p.inJSON(data)
		}
		return printJSON(p.out, &out)
	}
	return p.printLine(e, about, data)
}

// printLine allocates nothing for most entries, since a log has millions.
func (p *dumper) printLine(e *engine.Entry, about string, data []byte) error {
	if p.columns == "" || e.ID.Leader != p.leader || e.Kind != p.kind {
		p.leader, p.kind, p.columns = e.ID.Leader, e.Kind, fmt.Sprintf("  %-17v  %-10s  ", e.ID.Leader, e.Kind)
	}
	const spaces = "        "
	var digits [20]byte
	index := strconv.AppendUint(digits[:0], uint64(e.ID.Index), 10)
	p.line = append(append(p.line[:0], spaces[min(len(index), len(spaces)):]...), index...)
	p.line = p.appendText(append(append(p.line, p.columns...), oneLine(about)...), data)
	_, err := p.out.Write(append(bytes.TrimRight(p.line, " "), '\n'))
	return err
}

func (p *dumper) appendText(line, data []byte) []byte {
	switch {
	case p.data == "hex":
		return hex.AppendEncode(line, data)
	case p.data == "base64":
		return base64.StdEncoding.AppendEncode(line, data)
	}
	return appendReadable(line, data)
}

// inJSON returns data in one of three forms.
func (p *dumper) inJSON(data []byte) (text, digits, base *string) {
	switch {
	case p.data == "hex":
		return nil, new(hex.EncodeToString(data)), nil
	case p.data == "base64", !utf8.Valid(data):
		return nil, nil, new(base64.StdEncoding.EncodeToString(data))
	}
	return new(string(data)), nil, nil
}
