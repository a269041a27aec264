// Command figures measures everything that README.md and docs/performance.md state about speed, and writes it there:
//
//	go run ./.ci/figures           # all sets that this commit has not finished; one to two and a half hours, and it needs cargo
//	go run ./.ci/figures groups    # one set anew, on the same machine
//	go run ./.ci/figures -check    # fails if the pages differ from the saved figures, and writes them again
//
// A set is one or more commands of the suite, whose rounds are interleaved. figures.json in this folder has the figures of each
// round, the commit of each set, and the machine. It is saved after each set, so a run that is interrupted loses only that one. The pages'
// tables are made from that file alone.
//
// Disturbed rounds don't count. A set with too many gets more rounds after the other sets, up to three times. A figure that
// still lacks quiet rounds is the median of all, and is marked.
//
// sets.go has the commands, and measure.go runs them. data.go is the file, tables.go has the tables, and page.go puts them into the pages.
package main
