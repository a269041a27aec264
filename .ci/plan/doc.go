// Command plan decides which of the expensive checks .ci/run runs for a commit.
//
//	go run ./.ci/plan [-share 5] [-base COMMIT]
//	go run ./.ci/plan [-base COMMIT] -touched FOLDER...
//
// It prints a line for each check, with three fields separated by tabs: the verdict, the name, and
// for a Go test its folder and arguments. .ci/run has a step for each check without arguments.
//
//	touched   a file that the check watches has changed, so it runs, whatever it costs
//	turn      nothing that it watches has changed, but it is this commit's turn, and there is time
//	later     it is left for another commit
//
// With -touched it prints those of the folders that have a changed Go file, for the race detector.
//
// # What has changed
//
// A change usually has many commits, so the working tree is compared with a base that is known to
// have been checked, never with the parent commit. The base is the first of these that applies:
//
//  1. the point where HEAD left the commit that -base names;
//  2. the point where HEAD left origin/main, if HEAD has commits of its own;
//  3. the newest commit in .ci/released. This applies to a fresh clone of main, which has no record
//     of the last commit that was checked.
//
// In a clone without that history, every file counts as changed.
//
// The command fails if a commit was ever removed from .ci/released.
//
// # Reading order
//
// checks.go lists the checks and choose.go decides. changes.go finds the base and the changed files,
// planted.go the planted bugs in changed code, and released.go reads the list of releases.
package main
