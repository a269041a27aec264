package search

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// TestUnlistedMember: a member warns once if no entry of Config.Join leads to it, but not if its
// own address only answers late.
func TestUnlistedMember(t *testing.T) {
	for name, test := range map[string]struct {
		listedAfter time.Duration
		warnings    int
	}{"never": {time.Hour, 1}, "late": {10 * time.Second, 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var text strings.Builder
				began := time.Now()
				f := Finder{
					Self: 3, Entries: []string{"127.0.0.1:1", "127.0.0.1:3"}, After: time.Second, Needed: func() bool { return false },
					Ask: func(_ context.Context, address string, _ []byte) (codec.Handshake, []byte, error) {
						switch {
						case address == "127.0.0.1:1":
							return codec.Handshake{From: 1, Address: address}, nil, nil
						case time.Since(began) > test.listedAfter:
							return codec.Handshake{From: 3, Address: address}, nil, nil
						}
						return codec.Handshake{}, nil, errors.New("refused")
					},
					Address: func() string { return "127.0.0.1:3" }, Log: slog.New(slog.NewTextHandler(&text, nil)),
				}
				f.Start()
				time.Sleep(time.Minute)
				f.Stop()
				if strings.Count(text.String(), "\n") != test.warnings || strings.Count(text.String(), "level=WARN") != test.warnings {
					t.Errorf("it logs\n%s\nwant %d warnings", &text, test.warnings)
				}
			})
		})
	}
}
