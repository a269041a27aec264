package main

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestRefusesFarBehindTheCommitIndex(t *testing.T) {
	n := limited{&node{applier: newApplier()}}
	n.applier.add(make([]entry, unappliedMax+1))
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	if _, err := n.Propose(ctx, nil); !errors.Is(err, errTooManyRequests) {
		t.Errorf("%v, want %v", err, errTooManyRequests)
	}
}
