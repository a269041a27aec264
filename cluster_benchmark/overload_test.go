package main

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// TestOverloadLeavesOutRustAndCeilings: the programs in Rust are not even built, and a line says
// why.
func TestOverloadLeavesOutRustAndCeilings(t *testing.T) {
	var out bytes.Buffer
	code := execute([]string{"peers", "overload", "--programs", "--out", t.TempDir()}, &out, &out)
	if got := strings.Join(strings.Fields(out.String()), " "); code != exitOK || got != "etcd etcd-new hashicorp dragonboat" {
		t.Errorf("exit code %d: %s", code, got)
	}
	plan, err := loadProfile("overload")
	if err != nil {
		t.Fatal(err)
	}
	plan.Targets, plan.Peers = nil, inRust
	r, err := newPeersRunner(plan, &output{})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(r.plan.Targets, []string{setting.Millrace}) || len(r.absent) != len(inRust) || !errors.Is(r.absent[0], measure.ErrUnsupported) {
		t.Errorf("targets %v, absent %v", r.plan.Targets, r.absent)
	}
}
