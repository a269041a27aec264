// Package cause keeps the error of one call from speaking for another, and a cause from speaking
// for the call that it ended.
//
// In an errgroup, the first error becomes the cause of the shared context, and the other calls wrap
// that cause. errors.As would then tell each of them that its command was applied, or is open under
// a serial number, although that is true only of the first call.
package cause
