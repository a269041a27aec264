// Command plan lists the expensive checks that .ci/run runs for a change.
//
//	go run ./.ci/plan [-base COMMIT] [-all] [-memory FOLDER -start FILE [-passed CHECK]]
//
// It prints a line for each check, with tabs between its name, its command and a mark: "remembered"
// if it need not run again, or "alone" if no other check may run beside it. A few checks are always
// listed, others when a file that they watch has changed, and the rest only with -all. Time never
// decides, so a slow machine gets the same plan as a fast one.
//
// # What has changed
//
// A change usually has many commits, so the working tree is compared with a base, never with the
// parent commit. The base is the first of these that applies:
//
//  1. the point where HEAD left the commit that -base names;
//  2. the point where HEAD left origin/main, if HEAD has commits of its own;
//  3. the last release. This applies to a fresh clone of main, which has no record of the last
//     commit that was checked.
//
// In a clone without that history, every file counts as changed.
//
// # What is remembered
//
// With -memory, the plan computes a key for each check and saves the keys in the file of -start.
// When a check has passed, .ci/run calls the command again with -passed, which records the key. The
// key covers:
//
//   - the names, modes and contents of the files below each tested package, and of the packages that
//     it or its tests import, for all platforms and build tags;
//   - all files but the Markdown pages, if those tests run the go command or name a path that
//     begins with "..", or if the check names no package;
//   - the pages whose names occur in those tests;
//   - all module files, the scripts and the plan in .ci, the last release, and the check's command;
//   - the tree of HEAD, if the check takes its seed from it or builds it;
//   - go env, the variables that change builds and tests, the kernel, the user and the cores.
//
// A record also lapses when an installed program is replaced or removed. It does not cover shared
// libraries. The tests of the Rust programs and in the browser open no node, so their keys have only
// the engine's errors, outcomes and roles.
//
// # Reading order
//
// checks.go lists the checks. changes.go finds the base and the changed files, and packages.go the
// code that a check watches. sampled.go finds the tests of which go test ./... runs only a sample;
// every plan has their full form. released.go finds the last release. memory.go computes and records
// the keys, from the files that inputs.go chooses and files.go reads, and from the facts in
// machine.go.
package main
