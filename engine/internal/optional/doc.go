// Package optional names the methods that a log, a group's log or a transport may have beyond its
// interface. The engine finds them by type assertions to these names, and to engine.LogCounter and
// engine.TransportCounter.
//
// An interface here never gets another method, since a program's type that has only the present
// ones would lose them. Add a new interface, and list it in ../nearmiss/parts.go.
//
// A program's type may already have a method of the new name, for a purpose of its own. A new
// interface therefore includes a method by which the program asks for it, such as OffersReports.
// The types of packages wal and netio must not have that method, or a wrapper would inherit it.
package optional
