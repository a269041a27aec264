// Package watch lets calls wait for newer copies of a value that only one goroutine can read, such
// as the metrics of a node's loop. A copy is made only while a call waits, and all waiting calls
// share it.
package watch
