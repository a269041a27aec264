// Package release lets tests build a program of the checkout with the engine of an earlier commit.
// [List] returns the released commits, and [Overlay] prepares the build.
package release
