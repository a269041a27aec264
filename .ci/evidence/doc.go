// Command evidence runs the tests behind docs/evidence.md and writes their figures to that page.
// Run bash .ci/run all first. Each step runs one command, to which it passes any further flags:
//
//	go run ./.ci/evidence simulator -seeds 40000
//	go run ./.ci/evidence groups -seeds 10000
//	go run ./.ci/evidence ondisk -seeds 10000
//	go run ./.ci/evidence log
//	go run ./.ci/evidence log-disks -count 10
//	go run ./.ci/evidence nodes -crash.rounds 1000
//	go run ./.ci/evidence chaos --duration 1h
//	go run ./.ci/evidence chaos-groups --duration 1h
//	go run ./.ci/evidence chaos-direct --duration 1h
//	go run ./.ci/evidence planted -planted all
//
// A step saves the output of its command in this folder, in place of the previous one, with the command and the commit. The page's tables are made from
// these files alone. Without a step, the program lists the commands, and fails if the page has other figures than the files.
// It then rewrites the page, so outputs from several clones can be copied together. The step log-disks needs root.
package main
