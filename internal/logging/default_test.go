package logging

import (
	"log/slog"
	"strings"
	"testing"
)

func TestDefaultFollowsSetDefault(t *testing.T) {
	log := slog.New(Default()).With("node", 1).WithGroup("disk")
	defer slog.SetDefault(slog.Default())
	var out strings.Builder
	slog.SetDefault(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError})))
	log.Warn("slow")
	log.Error("node stops", "free", 0)
	if got := out.String(); strings.Contains(got, "slow") || !strings.Contains(got, `level=ERROR msg="node stops" node=1 disk.free=0`) {
		t.Errorf("logged %q", got)
	}
}
