package wal

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestHigherLevelIsNoCorruption: an operator who reads that a log is corrupt may delete intact
// files.
func TestHigherLevelIsNoCorruption(t *testing.T) {
	t.Parallel()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})
	m.Level = codec.LevelEnd
	_, _, refusal := codec.ReadMembership(codec.AppendMembership(nil, &m))
	err := damaged("segment", 37, refusal)
	if text := err.Error(); !errors.Is(err, codec.ErrVersion) || strings.Contains(text, "corrupt") || !strings.Contains(text, "level") {
		t.Errorf("got %q, want a refusal for the level", text)
	}
}
