// Package brief formats input from users and peers for errors, logs and metrics: without control
// codes, and shortened so that it can still be recognized.
//
//	Quote(name)  "orders", or "aaaa"... (104857600 bytes)
//	Value(v)     the %v form, in quotes if it is empty, long or unprintable
//	Line(path)   a whole text on one line
//	Text(words)  a library's message that may repeat its input, cut in the middle
//	Error(err)   the same for an error, which stays wrapped
//	Member(n, g) node 2, or node 2 (group 7)
//
// It imports nothing of this module, so every package can use it.
package brief
