//go:build race

package simulation

// raceEnabled says that the race detector slows the tests down. They run fewer seeds then, since
// one goroutine has no races.
const raceEnabled = true
