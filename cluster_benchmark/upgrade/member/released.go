//go:build released

package main

import "github.com/millrace/millrace/engine"

func useNewest(*engine.Config, Setup) {}
