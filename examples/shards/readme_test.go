package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// buildTool builds command millrace in the background, and returns a function that runs it. The
// function fails the test unless the command succeeds and prints want.
func buildTool(t *testing.T) func(want string, args ...string) {
	t.Helper()
	dir := t.TempDir()
	build := sync.OnceValues(exec.Command("go", "build", "-ldflags=-s -w", "-o", dir, "../../engine/millrace").CombinedOutput)
	var building sync.WaitGroup
	building.Go(func() { _, _ = build() }) // the first use reports a failure
	t.Cleanup(building.Wait)
	return func(want string, args ...string) {
		t.Helper()
		if out, err := build(); err != nil {
			t.Fatalf("building millrace: %v, %s", err, out)
		}
		out, err := exec.Command(filepath.Join(dir, "millrace"), args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("millrace %v: %v, want %q in\n%s", args, err, want, out)
		}
	}
}

// write writes key=value, and returns once the host has done so.
func (at *terminal) write(line string) {
	at.t.Helper()
	fmt.Fprintln(at.in, line)
	at.reads(line)
}

// reads checks that a key has its value. Both are given as key=value.
func (at *terminal) reads(want string) {
	at.t.Helper()
	key, _, _ := strings.Cut(want, "=")
	at.says(key, want)
}

func (at *terminal) says(line, want string) {
	at.t.Helper()
	fmt.Fprintln(at.in, line)
	at.expect(want)
}

// create makes a new shard on the first host, opens it on the others, and returns its number.
func create(hosts ...*terminal) string {
	hosts[0].t.Helper()
	var shard string
	said := hosts[0].ask("create new")
	if _, err := fmt.Sscanf(said, "shard %s is open;", &shard); err != nil {
		hosts[0].t.Fatalf("host %d says %q", hosts[0].host, said)
	}
	for _, at := range hosts[1:] {
		at.opens(shard)
	}
	return shard
}

// opens opens a shard. The host is a member only once it has the shard's first entry.
func (at *terminal) opens(shard string) {
	at.t.Helper()
	at.says("create "+shard, fmt.Sprintf("shard %s is open; its keys begin with @%[1]s/", shard))
	for at.ask(size(shard)) == lacks(shard) {
	}
}

func size(shard string) string { return "@" + shard + "/size" }

func lacks(shard string) string {
	return size(shard) + " is in shard " + shard + ", which this host does not have"
}

// TestReadme follows README.md: writes at any host, a shard that is created and deleted while a
// host is down, its return from a backup, the next backup, the loss of all disks, and the import.
func TestReadme(t *testing.T) {
	t.Parallel()
	millrace := buildTool(t)
	dir, backup, port := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "backup"), basePort(t)
	address := fmt.Sprint("--at=127.0.0.1:", port+4+1)
	hosts := start(t, dir, port, 1, 2, 3)

	var colour string
	for i, at := range hosts { // at least two of them don't lead the shard
		said := at.ask("load colour")
		var over bool
		if colour, over = strings.CutPrefix(said, "the load is over; the last write was "); !over {
			t.Fatalf("host %d says %q", at.host, said)
		}
		hosts[(i+1)%3].reads(colour)
	}

	hosts[2].stop()
	old := create(hosts[0], hosts[1])
	hosts[1].write(size(old) + "=large")
	hosts[2] = start(t, dir, port, 3)[0]
	hosts[2].says(size(old), lacks(old))
	hosts[2].opens(old)
	hosts[2].reads(size(old) + "=large")
	hosts[2].says("create "+old, "shard "+old+" is open already, and keeps its keys; a new shard needs a new number")
	millrace("group-"+old+" has the state", "backup", backup, "--group=all", address)

	hosts[2].stop()
	millrace("node 2 has deleted group "+old, "delete-group", "--group", old, "--accept-loss", address)
	hosts[2] = start(t, dir, port, 3)[0]
	millrace("node 3 has deleted group "+old, "delete-group", "--group", old, "--accept-loss", address)
	hosts[0].stop()
	hosts[0] = start(t, dir, port, 1)[0]
	for _, at := range hosts {
		at.says(size(old), lacks(old))
		at.says("create "+old, "shard "+old+" was deleted; a new shard needs a new number")
	}

	hosts[0].write("colour=wrong")
	millrace("group-4 since entry", "restore", backup, "--group=all", "--skip-deleted", address)
	back := create(hosts...)
	hosts[0].reads(size(back) + "=")
	millrace("has the state of", "restore", filepath.Join(backup, "group-"+old), "--group", back, "--force", address)
	hosts[1].reads(size(back) + "=large")

	backup += "-2"
	millrace("group-"+back+" has the state", "backup", backup, "--group=all", address)
	for _, at := range hosts {
		at.stop()
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	members := fmt.Sprintf("--members=1=127.0.0.1:%d,2=127.0.0.1:%d,3=127.0.0.1:%d", port+1, port+2, port+3)
	for _, id := range []string{"1", "2", "3"} {
		millrace("with the groups [1 2 3 4 "+back+"]", "import", backup, filepath.Join(dir, id), "--cluster=shards", "--id="+id, members)
	}
	hosts = start(t, dir, port, 1, 2, 3)
	for _, at := range hosts {
		at.reads(colour)
		at.reads(size(back) + "=large")
	}
	hosts[2].write(size(back) + "=small")
	hosts[0].reads(size(back) + "=small")
}
