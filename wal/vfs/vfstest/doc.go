// Package vfstest is for Millrace's own tests and its simulator, not for programs. It makes the file
// systems of package vfs fail:
//
//   - [Crash] decides what a power failure leaves of a [vfs.Mem]. Each block, truncation and name that
//     has changed since the last sync survives or is lost separately.
//   - [Fault] wraps a file system, and makes selected operations fail.
//   - [Flip] damages a durable byte.
package vfstest
