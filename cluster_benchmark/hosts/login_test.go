package hosts

import (
	"strings"
	"testing"
	"time"
)

func TestLoginFollowsTheUsersTimeouts(t *testing.T) {
	config := map[string]map[string]string{
		"plain":               {"connecttimeout": "none", "connectionattempts": "1"},
		"patient":             {"connecttimeout": "60"},
		"hasty":               {"connecttimeout": "2"},
		"persistent":          {"connecttimeout": "20", "connectionattempts": "3"},
		"behind":              {"proxyjump": "me@tunnel:22"},
		"ssh://me@tunnel:22":  {"connecttimeout": "30"},
		"ssh://its-own-proxy": {"proxyjump": "its-own-proxy"},
	}
	for name, want := range map[string][2]time.Duration{
		"plain": {7, 10}, "unknown": {7, 10}, "patient": {60, 63}, "hasty": {2, 10}, "persistent": {20, 63}, "behind": {37, 40}, "ssh://its-own-proxy": {7, 10},
	} {
		got := newLogin(name, func(destination string) map[string]string { return config[destination] })
		if got != (login{want[0] * time.Second, want[1] * time.Second}) {
			t.Errorf("%s: %v to connect and %v in all, want %d s", name, got.connect, got.whole, want)
		}
	}
}

func TestOnlyANameWithAPortIsExplained(t *testing.T) {
	for name, want := range map[string]bool{"a:2222": true, "me@10.0.0.1:22": true, "a": false, "ssh://a:2222": false, "fd00::1": false} {
		if err := explainPort(name, errDisconnected); strings.Contains(err.Error(), "want ssh://"+name) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
