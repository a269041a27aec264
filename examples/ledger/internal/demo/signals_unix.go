//go:build unix

package demo

import "syscall"

const hasSignals = true

const freezeSignal, thawSignal = syscall.SIGSTOP, syscall.SIGCONT
