// Package charset decodes the files that people write: a byte order mark decides, and the rest is
// UTF-8.
package charset
