// Package fault declares errors that both package engine and its internal packages return. Users
// find them in package engine, under the same names.
package fault
