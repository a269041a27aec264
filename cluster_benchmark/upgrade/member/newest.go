//go:build !released

package main

import "github.com/millrace/millrace/engine"

// useNewest applies the settings that the oldest released version lacks.
func useNewest(cfg *engine.Config, s Setup) {
	cfg.EntryTime, cfg.EventLoops = s.EntryTime, s.EventLoops
	cfg.ProtocolLevel = engine.Level(s.ProtocolLevel)
}
