// Surface lists the API of packages, with a line for each thing that a program can rely on:
//
//	go run ./.ci/surface ./engine ./engine/admin
//
// A version is compatible with an earlier one if it has all of its lines. So a new name, field or
// method is compatible, but a new method of an interface is not.
//
// A type is listed as programs see it: under its name in package engine, and with its fields and
// methods, wherever it is declared. apidiff can't follow a type that moves to another package.
package main
