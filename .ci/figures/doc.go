// Command figures measures everything that README.md and docs/performance.md state about speed, and
// writes it there:
//
//	go run ./.ci/figures                       # all sets that this commit has not finished; one and a half to four hours, and it needs cargo
//	go run ./.ci/figures slow-syncs            # one set anew
//	go run ./.ci/figures -attempts 1 readme    # the sets that the README needs, without repeating disturbed ones
//	go run ./.ci/figures -try readme           # builds the programs and tries the commands of some sets; saves nothing
//	go run ./.ci/figures -check                # fails if the pages differ from the saved figures, and writes them again
//
// A set is one or more commands of the suite, whose rounds are interleaved. figures.json in this
// folder has the figures of each round, and for each set the commands, commit and machine of its
// last measurement. It is saved after each set, so a run that is interrupted loses only that one.
// The pages' tables and docs/latency.svg are made from that file alone. A table that needs a new
// set, or new commands of an old one, says so until these are measured. A table names its commit and
// machine only if they differ from the legend's.
//
// Disturbed rounds don't count. A set with too many gets more rounds after the other sets, as far
// as -attempts and -within allow. A figure that still lacks quiet rounds is the median of all, and
// is marked. A latency that the machine's pauses could explain gets another mark; see pauses.go.
//
// -awake passes --awake to the suite. That helps on a busy host, and harms on a quiet one that
// limits the machine's processor time.
//
// sets.go has the commands, and measure.go runs them. data.go is the file, tables.go has the
// tables, picture.go the histograms, and page.go puts them into the pages. large.go has the set and
// the table of a large state, and losses.go the table of loads on which Millrace is slower.
// loops.go has the tables of event loops, and ledger.go the set and the tables of examples/ledger;
// faults.go has its run under faults. readme.go has the README's first table, and the run of ten
// minutes.
package main
