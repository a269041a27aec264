// Package datadir recognizes the names of the files that a node writes.
//
// A program and its operator may keep files of their own in a node's directories. Code that deletes
// or moves files by itself asks this package first, and leaves every other name alone.
package datadir
