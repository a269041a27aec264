// Package targettest is a part of the benchmark suite and not for programs: it tests targets that
// run on other Raft libraries, each in a program of its own.
package targettest
