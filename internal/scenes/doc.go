// Package scenes checks that programs of the last release behave as well with the present
// code. The API check only shows that they compile.
//
//	go test ./internal/scenes -scenes.base released -v
//	go test ./internal/scenes -scenes.base COMMIT [-scenes.subject COMMIT] -run TestScenes/NAME
//
// A scene is a small program on the public API. The test builds the scenes with the engine of the
// base and with that of the checkout, or of the subject, and plays each one with both. A
// scene runs in its own process on a [site.Site], so its waits don't depend on the speed of the
// machine.
//
// # Outcomes
//
// A scene records numbers, each with a promise. The checkout must keep the promise, which holds
// even where the base has a fault. It must also be no worse than the base:
//
//	count       callbacks and the like         equal to the base
//	mistakes    overtaken or lost writes       at most the base
//	failures    a percentage of calls          at most 5 points above the base
//	wait        a time                         at most 3 times the base, or 150 ms
//	size        memory or disk                 at most 1.5 times the base
//
// # Writing a scene
//
// Use only the API of the last release. Record a fault as an outcome, and keep [stage.must] for the
// preparation, since the base has to reach the end too. Goroutines that are ready at the same
// virtual time run in any order, so leave room between a value and its limit. Show that the scene
// fails with a commit that has the fault.
//
// # Reading order
//
// scenes.go lists the scenes, which are in writes.go, overload.go, leadership.go, storage.go and
// restarts.go. stage.go has their nodes and state machine, and clients.go their asynchronous
// writes. outcome.go judges an outcome, and scenes_test.go builds and runs the versions.
package scenes
