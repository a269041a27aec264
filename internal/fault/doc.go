// Package fault makes the errors for invalid settings and arguments.
package fault
