package engine

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

// TestLogLevelsOfComponents: each component has its own level, which can be changed at run time,
// and the handler's level still applies.
func TestLogLevelsOfComponents(t *testing.T) {
	t.Parallel()
	var lines bytes.Buffer
	var level slog.LevelVar
	level.Set(slog.LevelError)
	cfg := Config{
		Logger:    slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelInfo})),
		LogLevels: map[Component]slog.Leveler{ComponentConsensus: &level, ComponentLog: slog.LevelDebug},
	}
	count := func(words string) int { return strings.Count(lines.String(), words) }
	say := func() {
		for _, c := range components {
			log := cfg.logger(c).With("a", 1).WithGroup("g")
			log.Debug("debug " + string(c))
			log.Info("info " + string(c))
			log.Error("error " + string(c))
		}
	}
	say()
	if n := count("msg=\"error "); n != len(components) {
		t.Errorf("%d errors of %d components", n, len(components))
	}
	if count("info consensus") != 0 || count("info network") != 1 || count("debug") != 0 {
		t.Errorf("levels are not kept:\n%s", lines.String())
	}
	level.Set(slog.LevelInfo)
	say()
	if count("info consensus") != 1 || count("component=state-machine") != 4 {
		t.Errorf("a level that was changed is not kept:\n%s", lines.String())
	}
}
