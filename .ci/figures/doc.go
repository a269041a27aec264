// Command figures measures everything that README.md and docs/performance.md state about speed, and writes it there:
//
//	go run ./.ci/figures           # all sets, which takes about 45 minutes and needs cargo
//	go run ./.ci/figures groups    # one set again, on the same commit and machine
//	go run ./.ci/figures -check    # fails if the pages differ from the saved figures, and writes them again
//
// A set is one or more commands of the suite, whose rounds are interleaved. figures.json in this folder has the figures of each
// round, and the commit and machine that all of them are from. The pages' tables are made from that file alone; the README's picture is drawn
// by the suite when its set is measured. Repeat a set from which the host withheld more than a few percent of the processor time.
//
// sets.go has the commands, and measure.go runs them. data.go is the file, tables.go has the tables, and page.go puts them into the pages.
package main
