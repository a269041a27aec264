//go:build !released

package main

import (
	"time"

	"github.com/millrace/millrace/engine"
)

// useNewest turns on what older versions lack and must tolerate in a cluster with newer ones.
func useNewest(cfg *engine.Config) { cfg.EntryTime = time.Second }
