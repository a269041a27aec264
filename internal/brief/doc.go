// Package brief formats input from users and peers for errors, logs and metrics: without control
// codes, and shortened so that it can still be recognized.
//
//	brief.Quote(name)  "orders", or "aaaa"... (104857600 bytes)
//	brief.Value(v)     the %v form, in quotes if it is empty, long or unprintable
//	brief.Line(path)   a whole text on one line
//	brief.Text(words)  a library's message that may repeat its input, cut in the middle
//	brief.Error(err)   the same for an error, which stays wrapped
//
// It imports nothing of this module, so every package can use it.
package brief
