// Command evidence runs the tests behind docs/evidence.md and writes their figures to that page,
// and the details to README.md here. Run bash .ci/run all first. Each step runs one command, to
// which it passes any further flags:
//
//	go run ./.ci/evidence simulator -seeds 40000
//	go run ./.ci/evidence groups -seeds 10000
//	go run ./.ci/evidence ondisk -seeds 10000
//	go run ./.ci/evidence lasting -seeds 10000
//	go run ./.ci/evidence lasting-groups -seeds 1000
//	go run ./.ci/evidence log
//	go run ./.ci/evidence log-disks -count 10
//	go run ./.ci/evidence nodes -crash.rounds 1000
//	go run ./.ci/evidence chaos --duration 1h
//	go run ./.ci/evidence chaos-groups --duration 1h
//	go run ./.ci/evidence chaos-direct --duration 1h
//	go run ./.ci/evidence chaos-loops --duration 1h
//	go run ./.ci/evidence planted -planted all
//	go run ./.ci/evidence search -parallel 2
//	go run ./.ci/evidence search-planted
//
// A step saves the output of its command in this folder, in place of the previous one, with the
// command and the commit, even if that fails. The page's tables are made from these files alone.
// Without a step, the program lists the commands, and fails if the page has other figures than the
// files. It then rewrites the page, so outputs from several clones can be copied together. The step
// log-disks needs root.
//
// The file of a simulator's step may hold the outputs of several runs, one after another, if they
// have the same commit and different seeds. Their figures are added up, and one failed run fails
// them all.
//
// The step search takes three to five hours of processor time, and -parallel is the number of
// scenarios that run at once. With -scenario and a list of names it runs only those, and adds its
// output to that of other parts from the same commit.
package main
