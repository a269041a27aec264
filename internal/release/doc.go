// Package release lets tests build a program of the checkout with the engine of an earlier commit.
// [Last] returns the last release, and [Overlay] prepares the build. [BuildTest], [Play]
// and [Exit] run a test with that engine in a separate process, and return its outcome.
package release
