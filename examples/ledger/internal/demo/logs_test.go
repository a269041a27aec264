package demo

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyALongPauseKeepsTheLogs(t *testing.T) {
	data := t.TempDir()
	d := &demo{parent: t.TempDir()}
	names := []string{"1", "2", "3"}
	for _, name := range names {
		n := &Node{dir: filepath.Join(data, name)}
		if err := os.WriteFile(n.logFile(), []byte("log of "+name), 0o644); err != nil {
			t.Fatal(err)
		}
		d.cluster = append(d.cluster, n)
	}
	d.keepLogsOfLongPause(time.Now(), longPause-time.Millisecond)
	d.keepLogsOfLongPause(time.Now(), longPause)
	if err := os.RemoveAll(data); err != nil { // as the demo does at its end
		t.Fatal(err)
	}

	kept, err := os.ReadDir(d.parent)
	if err != nil || len(kept) != 1 {
		t.Fatalf("kept %v (%v), want one directory", kept, err)
	}
	for _, name := range names {
		log, err := os.ReadFile(filepath.Join(d.parent, kept[0].Name(), name+".log"))
		if string(log) != "log of "+name {
			t.Errorf("node %s: %q (%v), want its log", name, log, err)
		}
	}
}
