//go:build !unix

package demo

import "os"

const hasSignals = false

var freezeSignal, thawSignal os.Signal
