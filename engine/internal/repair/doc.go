// Package repair manages the data that a node has set aside because its log was damaged.
//
// files.go finds the files of a node, and folders.go lists and deletes the folders with old data.
// last.go keeps the time of the last repair.
package repair
