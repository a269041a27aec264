// Package fate lets an error state what became of its call, where that error is declared.
// engine.ClassOf and engine.FateOf read these statements, and never an error's text.
//
// An error type has a method Outcome, whose result is a [NotDone], an [Unknown] or a [Done]. These
// are three types, so that errors.As can look for each through a wrapper that hides its errors. An
// error value is made by [New].
package fate
