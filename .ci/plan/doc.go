// Command plan lists the expensive checks that .ci/run runs for a change.
//
//	go run ./.ci/plan [-base COMMIT] [-all]
//
// It prints a line for each check, with tabs between its name, its command, and the word "alone" if
// no other check may run beside it. A few checks always run, others when a file that they watch has
// changed, and the rest only with -all. Nothing else decides, so a slow machine runs the same
// checks as a fast one.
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
// # Reading order
//
// checks.go lists the checks. changes.go finds the base and the changed files, and packages.go the
// code that a check uses. sampled.go finds the tests of which go test ./... runs only a sample;
// every run has their full form. released.go finds the last release.
package main
