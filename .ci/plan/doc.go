// Command plan decides which of the expensive checks .ci/run runs for a change, and in which order.
//
//	go run ./.ci/plan [-base COMMIT]
//
// It prints a line for each check, with three fields separated by tabs: the verdict, the name, and
// the command. The verdicts are, in order:
//
//	required    the change can't land without it, so it runs whatever it costs
//	touched     its own files have changed; it runs if there is time
//	affected    code that it uses has changed; it runs if the run has been short so far
//	untouched   only bash .ci/run all runs it
//
// # What has changed
//
// A change usually has many commits, so the working tree is compared with a base, never with the
// parent commit. The base is the first of these that applies:
//
//  1. the point where HEAD left the commit that -base names;
//  2. the point where HEAD left origin/main, if HEAD has commits of its own;
//  3. the last commit that is a day older than HEAD, or the newest release if that is later. This
//     applies to a fresh clone of main, which has no record of the last commit that was checked.
//
// In a clone without that history, every file counts as changed.
//
// The command fails if a commit was ever removed from .ci/released.
//
// # Reading order
//
// checks.go lists the checks and choose.go decides. changes.go finds the base and the changed files,
// packages.go the code that a check uses, and planted.go the planted bugs in changed code.
// released.go reads the list of releases.
package main
