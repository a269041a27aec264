//go:build root

package main

import (
	"flag"
	"path/filepath"
	"strings"
	"testing"
)

var workloadOnHosts = flag.String("hosts.with", "../examples/ledger/bench", "the workload that -hosts.libraries measures on hosts")

// TestHostsRunAllLibrariesOrAWorkload has bench.sh build for the hosts, and so runs in the same
// check as [TestHostsRunAllLibraries].
func TestHostsRunAllLibrariesOrAWorkload(t *testing.T) {
	if !*allLibraries {
		t.Skip("needs -hosts.libraries")
	}
	absolute := func(path string) string {
		path, err := filepath.Abs(path)
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	s := newSSHHosts(t)
	stdout, results := resultsOnHosts(t, s.reachedBy(t, absolute("../bench.sh")), "run", "durable", "--with", absolute(*workloadOnHosts),
		"--hosts", "a,b,c", "--insecure", "--data-dir", s.disk, "--connections", "0,1")
	t.Log(stdout)
	if len(results) != 2 || !strings.Contains(stdout, "workload "+results[0].Workload+" (mean") {
		t.Errorf("%d results, want 2 that name the workload", len(results))
	}
	s.awaitClean(t)
}
