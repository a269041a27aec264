package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// helpColumns is the width of all help.
const helpColumns = 100

// shortHelp is what --help shows below a command's purpose. --help-all shows the command's own
// texts.
type shortHelp struct {
	// examples are arguments, each followed by a tab and what they do.
	examples []string
	// flags names up to ten of [flagSummaries].
	flags string
}

var shortHelps = map[string]shortHelp{
	suiteName: {examples: []string{
		"run million\tstart here: eight loads in a minute",
		"--with FOLDER run durable\tyour own state machine and commands",
		"--with OLD --with NEW run durable\ttwo versions of your code, interleaved",
		"max-rate --p99 5ms\tthe highest rate within a latency",
		"compare old.jsonl new.jsonl\ttwo results or histogram files",
	}},
	"list": {examples: []string{"list\tthe names that commands and flags take"}},
	"run": {[]string{
		"run million\teight loads in a minute, and a page",
		"run durable --clients 1,64,256\ta sweep; \"list\" names all profiles",
		"run durable --rate 20k --processes\ta fixed rate, with a process per node",
		"--with FOLDER run durable\tyour own state machine and commands",
		"--with OLD --with NEW run durable\ttwo versions of your code, interleaved",
	}, "clients inflight batch payload rate duration rounds processes json hgrm"},
	"latency": {[]string{
		"latency\t1, 64 and 256 clients, and a page",
		"latency three-zones\twith a round trip of 1 ms between nodes",
		"latency --hosts a,b,c --insecure\ton three machines, over ssh",
	}, "peer clients payload duration rounds delay hosts insecure data-dir json"},
	"max-rate": {[]string{
		"max-rate --p99 5ms\tthis engine and four other libraries",
		"max-rate three-zones --p99 10ms\twith a round trip of 1 ms between nodes",
		"--with FOLDER max-rate --p99 5ms\tyour own state machine and commands",
	}, "p50 p99 p99.9 peer payload duration time-limit delay hosts json"},
	"peers": {[]string{
		"peers\tall libraries, without disk or network",
		"peers durable --peer etcd --rounds 6\tdurable writes, with a verdict",
	}, "peer clients inflight payload rate duration rounds processes json hgrm"},
	"compare": {[]string{
		"compare old.jsonl new.jsonl\ttwo results of this suite",
		"compare --fail-above 5 old.jsonl new.jsonl\ta gate for CI",
		"compare ghz.json wrk2.txt ycsb.hlog\tlatencies from other tools",
	}, "html row fail-above limit baseline verdict-markdown verdict-json csv unit tag"},
	"versus": {[]string{
		"versus main\tyour changes to the engine",
		"versus HEAD~1 durable --fail-above 5\ta gate for CI",
	}, "clients inflight payload duration rounds processes fail-above limit verdict-markdown json"},
	"report": {[]string{
		"report old.jsonl new.jsonl\ta page that works offline",
		"report results/*.jsonl --csv all.csv\ta table for a spreadsheet",
	}, "html csv benchfmt svg histogram-svg unit tag"},
	"chaos": {[]string{
		"chaos\tall faults, for a minute",
		"chaos --faults kill-leader --seed 7\tone kind of fault, repeatably",
		"chaos --plant acknowledge-early\ta bug that the checks must find",
	}, "duration faults seed nodes groups calm net from plant out"},
	"node": {[]string{
		"node --config node-1.yaml --insecure\ton each machine",
		"run durable --connect a:7101,b:7101,c:7101\tthen on the clients' machine",
	}, "config insecure net"},
}

// flagSummaries has each flag's value, a tab, and its meaning in a line.
var flagSummaries = map[string]string{
	"baseline":         "NAME\tcompare with the results of \"run --save-baseline NAME\"",
	"batch":            "LIST\twrites per call",
	"benchfmt":         "FILE\twrite the results for benchstat",
	"calm":             "TIME\tpause after each fault",
	"clients":          "LIST\tnumber of clients; a list such as 1,64,256 makes a sweep",
	"config":           "FILE\tthe node's configuration in YAML; --help-all has an example",
	"csv":              "FILE\twrite the results as CSV; - is standard output",
	"data-dir":         "DIR\tdirectory on the hosts' disks",
	"delay":            "LIST\tround trip to add between nodes, such as 1ms",
	"duration":         "TIME\tlength of a measurement, such as 10s",
	"fail-above":       "PERCENT\tpass only if rates and p99 are at most this much worse",
	"faults":           "LIST\tfaults to inject, by their names in \"list\"",
	"from":             "FILE\tolder build of the suite, from which nodes are upgraded under load",
	"groups":           "N\tRaft groups on each node",
	"hgrm":             "FILE\twrite the latency histogram for HdrHistogram's tools",
	"histogram-svg":    "FILE\twrite a picture of the latency histograms",
	"hosts":            "LIST\trun a node on each of these machines, over ssh",
	"html":             "FILE\twrite a page with charts",
	"inflight":         "LIST\twrites that a client issues before it waits for them",
	"insecure":         "\tlisten beyond loopback without TLS; anyone who connects can write",
	"json":             "FILE\talso write the results here; - is standard output",
	"limit":            "LIMIT\tpass only within a limit, such as 'p99<20ms' or 'put/s>100k'",
	"net":              "NAME\tnetwork between nodes: tcp, plain, gnet, tls or gnet-tls",
	"nodes":            "N\tnumber of nodes",
	"out":              "DIR\tdirectory for results and data",
	"p50":              "TIME\tthe goal: the median latency is below this time",
	"p99":              "TIME\tthe goal: p99 is below this time",
	"p99.9":            "TIME\tthe goal: p99.9 is below this time",
	"payload":          "LIST\tbytes per write, such as 128 or 64KiB",
	"peer":             "LIST\tother libraries to measure, by their names in \"list\"",
	"plant":            "NAME\tmake nodes misbehave on purpose",
	"processes":        "\trun each node in its own process",
	"rate":             "LIST\twrites per second, answered or not; 0: clients wait for answers",
	"rounds":           "N\thow often to measure; a verdict needs 6 rounds",
	"row":              "NAME\tcompare only this row of the profile; may be repeated",
	"seed":             "N\tdetermines the faults",
	"svg":              "FILE\twrite a picture of throughput and p99",
	"tag":              "TAG\tread only this tag of histogram files",
	"time-limit":       "TIME\tstart no probe after this time",
	"unit":             "UNIT\tns, us, ms or s, for histogram files that don't state theirs",
	"verdict-json":     "FILE\twrite the verdicts as JSON",
	"verdict-markdown": "FILE\twrite the verdicts as Markdown, for a pull request",
}

const scriptName = "./bench.sh"

// calledAs returns the name by which the user started the suite.
func calledAs() string {
	if os.Getenv(builderVariable) != "" {
		return scriptName
	}
	return suiteName
}

// chooseHelp selects the help that the arguments ask for. It returns them with --help in place of
// --help-all, since cobra skips a command and its checks only for that flag.
func chooseHelp(root *cobra.Command, args []string) []string {
	root.SetHelpFunc(printShortHelp)
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if args[i] == "--help-all" {
			args[i] = "--help"
			root.SetHelpFunc(printFullHelp)
		}
	}
	return args
}

func printShortHelp(c *cobra.Command, _ []string) {
	w, help := c.OutOrStdout(), shortHelps[c.Name()]
	fmt.Fprintln(w, c.Short)
	printUsage(w, c)
	var examples, commands, flags []string
	for _, example := range help.examples {
		program := calledAs()
		if strings.HasPrefix(example, "--with") { // which only the script has
			program = scriptName
		}
		examples = append(examples, program+" "+example)
	}
	for _, sub := range c.Commands() {
		commands = append(commands, sub.Name()+"\t"+sub.Short)
	}
	for name := range strings.FieldsSeq(help.flags) {
		flags = append(flags, "--"+name+" "+flagSummaries[name])
	}
	more := "\nAll flags and details: %s " + c.Name() + " --help-all\n"
	if !c.HasParent() {
		flags = []string{"--with FOLDER\tthe Go package that registers your workload; see examples/ledger/bench", "--version\tprint the version"}
		more = "\n\"%s COMMAND --help\" shows the most useful flags, and --help-all the rest.\n"
	}
	printSection(w, "Examples", examples)
	printSection(w, "Commands", commands)
	printSection(w, "Flags", flags)
	if len(flags) > 0 {
		fmt.Fprintf(w, more, calledAs())
	}
}

func printFullHelp(c *cobra.Command, args []string) {
	if !c.HasParent() {
		printShortHelp(c, args)
		return
	}
	w, named := c.OutOrStdout(), strings.NewReplacer("  "+suiteName+" ", "  "+calledAs()+" ")
	printParagraphs(w, named.Replace(cmp.Or(c.Long, c.Short)))
	printUsage(w, c)
	if c.Example != "" {
		fmt.Fprintf(w, "\nExamples:\n%s\n", named.Replace(c.Example))
	}
	fmt.Fprintf(w, "\nFlags:\n%s", c.Flags().FlagUsagesWrapped(helpColumns))
}

func printUsage(w io.Writer, c *cobra.Command) {
	forms := c.Use
	if !c.HasParent() {
		forms = "COMMAND"
	}
	fmt.Fprintln(w, "\nUsage:")
	for form := range strings.SplitSeq(forms, " | ") {
		fmt.Fprintf(w, "  %s %s [flags]\n", calledAs(), form)
	}
}

// printSection prints rows of two columns, which a tab separates. It prints no title without rows.
func printSection(w io.Writer, title string, rows []string) {
	if len(rows) > 0 {
		fmt.Fprintf(w, "\n%s:\n", title)
	}
	width := 0
	for _, row := range rows {
		width = max(width, strings.Index(row, "\t"))
	}
	for _, row := range rows {
		left, right, _ := strings.Cut(row, "\t")
		printWrapped(w, fmt.Sprintf("  %-*s  ", width, left), right)
	}
}

// printParagraphs fills the paragraphs of a text. Indented lines are tables or code, and stay
// apart.
func printParagraphs(w io.Writer, text string) {
	isProse := func(line string) bool { return line != "" && line[0] != ' ' && line[0] != '\t' }
	for lines := strings.Split(text, "\n"); len(lines) > 0; {
		line := lines[0]
		for lines = lines[1:]; isProse(line) && len(lines) > 0 && isProse(lines[0]); lines = lines[1:] {
			line += " " + lines[0]
		}
		lastColumn := 0
		if gap := strings.LastIndex(line, "  "); gap >= 0 && !isProse(line) {
			lastColumn = gap + 2
		}
		printWrapped(w, line[:lastColumn], line[lastColumn:])
	}
}

// printWrapped is [printWithin] the width of help.
func printWrapped(w io.Writer, prefix, text string) { printWithin(w, helpColumns, prefix, text) }

// printWithin prints a text after a prefix, and indents further lines by the width of the prefix.
func printWithin(w io.Writer, columns int, prefix, text string) {
	line, space := prefix, ""
	for word := range strings.FieldsSeq(text) {
		if space != "" && utf8.RuneCountInString(line+space+word) > columns {
			fmt.Fprintln(w, line)
			line, space = strings.Repeat(" ", utf8.RuneCountInString(prefix)), ""
		}
		line += space + word
		space = " "
	}
	fmt.Fprintln(w, line)
}
