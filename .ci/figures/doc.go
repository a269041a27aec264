// Command figures measures the figures of README.md and docs/performance.md, and writes them there:
//
//	go run ./.ci/figures                              # all sets: under 18 minutes after the builds, which need cargo
//	go run ./.ci/figures settings                     # only the named ones of million, libraries and settings
//	go run ./.ci/figures -rounds 1 -duration 200ms    # a trial; undo it with git checkout
//	go run ./.ci/figures -check                       # fails if the pages differ from the saved figures, and writes them again
//
// Measure on a quiet machine. A set is one or two profiles of the suite, each run by one command
// that interleaves its rounds. As soon as a command ends, figures.json in this folder gets the
// figures of each of its rounds, with the commit and the machine, and the pages are written. The
// suite's complete results stay in results/.
//
// The tables and docs/latency.svg are made from figures.json alone. Every cell is a median with its
// quartiles, and a ratio is taken within each round. Disturbed rounds count, and no set is repeated:
// rates differ far more between hosts than between the rounds on one, so a choice of rounds would
// only make them look more certain.
//
// sets.go has the commands and the tables' rows, and measure.go runs the commands. data.go is the
// file, table.go computes a table, picture.go draws the histograms, and page.go puts both into the
// pages.
package main
