// Package optional names the methods that a log, a group's log or a transport may have beyond its
// interface. The engine finds them by type assertions to these names, and to engine.LogCounter and
// engine.TransportCounter.
//
// An interface here never gets another method, since a program's type that has only the present
// ones would lose them. Add a new interface, and list it in engine/optional.go.
package optional
