// Package scenes checks that programs of 0.6 and of 0.9 to 0.17 behave as well with the present
// code. The API check only shows that they compile.
//
//	go test ./internal/scenes -scenes.base released -v
//	go test ./internal/scenes -scenes.base COMMIT [-scenes.subject COMMIT] -run TestScenes/NAME
//
// A scene is a small program on the public API. The test builds the scenes with the engine of each
// base and with that of the checkout, or of the subject, and plays each one with all of them. A
// scene runs in its own process on a [site.Site], so its waits don't depend on the speed of the
// machine.
//
// # Outcomes
//
// A scene records numbers, each with a promise. The checkout must keep the promise, which holds
// even where a base has a fault. It must also be no worse than any base:
//
//	count       callbacks and the like         equal to the base
//	mistakes    overtaken or lost writes       at most the base
//	failures    a percentage of calls          at most 5 points above the base
//	wait        a time                         at most 3 times the base, or 150 ms
//	size        memory or disk                 at most 1.5 times the base
//
// Declare a deliberate difference where the outcome is recorded. The promise then is the value that
// is now expected:
//
//	s.count("calls of the hook", calls, 1).differs("0.9 calls it twice for one write", v09)
//
// A declaration fails if one of its releases does not differ.
//
// # Writing a scene
//
// Use only the API of 0.6; [stage.sendBulk] shows how to skip a version that lacks a
// name. Record a fault as an outcome, and keep [stage.must] for the preparation, since the base has
// to reach the end too. Goroutines that are ready at the same virtual time run in any order, so
// leave room between a value and its limit. Show that the scene fails with a release or a change
// that has the fault.
//
// # Reading order
//
// scenes.go lists the scenes, which are in writes.go, overload.go, leadership.go, storage.go and
// restarts.go. stage.go has their nodes and state machine, and clients.go their asynchronous
// writes. outcome.go judges an outcome, and scenes_test.go builds and runs the versions.
package scenes
