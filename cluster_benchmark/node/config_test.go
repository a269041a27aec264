package node

import (
	"reflect"
	"strings"
	"testing"
)

func TestExampleIsTaken(t *testing.T) {
	c, err := ParseConfig("n.yaml", []byte(Example), false)
	if err != nil {
		t.Fatal(err)
	}
	if c.Node != 1 || c.Cluster != "bench" || len(c.Members) != 3 || c.Members[3] != "10.0.0.3:7001" || !c.Insecure || c.Dir == "" || c.Clients != "10.0.0.1:7101" {
		t.Errorf("%+v", c)
	}
}

// TestBadConfigs: each mistake is one line that names the file, the key and what it takes.
func TestBadConfigs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ from, to, want string }{
		{"node: 1 ", "nodes: 1 ", `n.yaml:2: unknown key "nodes", known: cluster, node, library, peers, clients, store, dir, wal_backend, members, insecure, stages`},
		{"node: 1 ", "node: 4 ", `n.yaml:2: node "4": want one of the members, 1 to 3`},
		{"node: 1 ", "node: 0 ", `n.yaml:2: node: 0, want this node's number, from 1`},
		{"node: 1 ", "node: x ", `n.yaml:2: node: x, want this node's number, from 1`},
		{"cluster: bench ", "cluster: '' ", `n.yaml:1: cluster "": want a name of 1 to 64 bytes`},
		{"store: wal ", "store: disk ", `n.yaml:5: store "disk": want memory or wal`},
		{"store: wal ", "store: memory ", `n.yaml:6: dir "/var/tmp/millrace-1": want a directory with store wal, none with store memory`},
		{"dir: /var/tmp/millrace-1 ", "", `n.yaml: dir "": want a directory with store wal`},
		{"insecure: true", "insecure: false", `n.yaml:3: peers "10.0.0.1:7001": want an address of loopback; others need --insecure`},
		{"insecure: true", "", `n.yaml:3: peers "10.0.0.1:7001": want an address of loopback; others need --insecure`},
		{"peers: 10.0.0.1:7001 ", "peers: 10.0.0.1 ", `n.yaml:3: peers "10.0.0.1": want host:port to listen on`},
		{"  3: 10.0.0.3:7001", "  4: 10.0.0.3:7001", `n.yaml:7: members "3 without number 3": want the numbers from 1 on`},
		{"/var/tmp/millrace-1", "config_test.go/log", `n.yaml:6: dir "config_test.go/log": want a directory, and there is a file`},
		{"/var/tmp/millrace-1", "config_test.go", `n.yaml:6: dir "config_test.go": want a directory, and there is a file`},
		{"  3: 10.0.0.3:7001", "  3: 10.0.0.3:99999", `n.yaml:7: members "3: 10.0.0.3:99999": want host:port at which the other nodes reach it`},
		{"  3: 10.0.0.3:7001", "  3: 10.0.0.3:0", `n.yaml:7: members "3: 10.0.0.3:0": want host:port at which the other nodes reach it`},
		{"insecure: true", "library: openraft\ninsecure: true", `n.yaml:11: library "openraft": want one of millrace, etcd, `},
		{"insecure: true", "library: etcd\nhttp: 127.0.0.1:0\ninsecure: true", `n.yaml:12: http "127.0.0.1:0": want none with library etcd`},
		{"insecure: true", "event: leader-kill\ninsecure: true", `n.yaml:11: unknown key "event", known: `},
		{"insecure: true", "wal_backend: bolt\ninsecure: true", `n.yaml:11: wal_backend "bolt": want direct or tidwall`},
		{"insecure: true", "stages: perhaps\ninsecure: true", `n.yaml:11: stages "perhaps": want on or off`},
		{"insecure: true", "http: 10.0.0.1\ninsecure: true", `n.yaml:11: http "10.0.0.1": want host:port to listen on`},
		{Example, "cluster: x\nnode: 1\n", "n.yaml: members: none, want each node's number and address"},
		{"node: 1 ", "node: 1.9 ", `n.yaml:2: node: 1.9, want this node's number, from 1`},
		{"node: 1 ", "node: 010 ", `n.yaml:2: node "10": want one of the members, 1 to 3`},
		{"  2: 10.0.0.2:7001", "  01: 10.0.0.2:7001", "n.yaml:9: members: 01 is node 1, which is there already, at 10.0.0.1:7001"},
		{"node: 1 ", "node: 1\nnode: 1 ", `n.yaml:3: key "node" again, first in line 2`},
		{"  2: 10.0.0.2:7001", "  0x1: 10.0.0.2:7001", `n.yaml:9: members: 0x1, want a node's number, from 1`},
		{"  2: 10.0.0.2:7001", "  '1': 10.0.0.2:7001", `n.yaml:9: key "1" again, first in line 8`},
		{"  2: 10.0.0.2:7001", "  2:", "n.yaml:9: members: 2: no value, want a text"},
		{"insecure: true", "insecure: yes", "n.yaml:11: insecure: yes, want true or false"},
		{"insecure: true", "insecure: true\n---\nnode: 2", "n.yaml:13: 2 YAML documents, want 1"},
		{"cluster: bench ", "cluster: 010 ", "n.yaml:1: cluster: 010, want it in quotes, since YAML reads the number 8"},
		{"cluster: bench ", "cluster: 1.50 ", "n.yaml:1: cluster: 1.50, want it in quotes, since YAML reads the number 1.5"},
		{"/var/tmp/millrace-1", "“/var/tmp/millrace-1”", "n.yaml:6: dir: “/var/tmp/millrace-1”, want quotes as on a keyboard"},
		{"/var/tmp/millrace-1", "/var/tmp/f\xfcr", "n.yaml:6: dir: /var/tmp/f\uFFFDr, want the file saved as UTF-8"},
		{"node: 1 ", "node:\u00a01 ", `n.yaml:2: not YAML: could not find expected ':', in "node:\u00a01 `},
		{Example, "]", "n.yaml:1: "},
	} {
		text := strings.Replace(Example, c.from, c.to, 1)
		_, err := ParseConfig("n.yaml", []byte(text), false)
		if err == nil || !strings.HasPrefix(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q instead of %q: %v\nwant %s", c.to, c.from, err, c.want)
		}
	}
	text := strings.Replace(Example, "insecure: true", "", 1)
	if c, err := ParseConfig("n.yaml", []byte(text), true); err != nil || !c.Insecure {
		t.Errorf("allowed by the flag: %v", err)
	}
	for _, listen := range []string{":7001", "0.0.0.0:7001", "[::]:7001"} {
		text := strings.Replace(text, "peers: 10.0.0.1:7001 ", "peers: '"+listen+"' ", 1)
		if _, err := ParseConfig("n.yaml", []byte(text), false); err == nil || !strings.Contains(err.Error(), "--insecure") {
			t.Errorf("%s: %v, want that it is refused", listen, err)
		}
	}
}

// TestConfigsAsReleasedOnesAreWritten: what has one meaning is taken, however it is written.
func TestConfigsAsReleasedOnesAreWritten(t *testing.T) {
	t.Parallel()
	want, err := ParseConfig("n.yaml", []byte(Example), false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ from, to string }{
		{"\n", "\r\n"},
		{"cluster: bench", "\ufeffcluster: bench"},
		{"node: 1 ", "node: '1' "},
		{"node: 1 ", "node: 001 "},
		{"  2: 10", "  02: 10"},
		{"bench ", "'bench' "},
		{"peers: 10.0.0.1:7001 ", "peers: &own 10.0.0.1:7001 "},
		{"insecure: true", "insecure: True\nstages:\nwal_backend: ~"},
		{"  1: 10.0.0.1:7001", "  \"1\": 10.0.0.1:7001"},
	} {
		text := strings.ReplaceAll(Example, c.from, c.to)
		if got, err := ParseConfig("n.yaml", []byte(text), false); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q instead of %q: %+v, %v, want %+v", c.to, c.from, got, err, want)
		}
	}
	aliased := strings.Replace(strings.Replace(Example, "peers: 10", "peers: &own 10", 1), "1: 10.0.0.1:7001", "1: *own", 1)
	if got, err := ParseConfig("n.yaml", []byte(aliased), false); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("with an alias: %+v, %v, want %+v", got, err, want)
	}
}

func TestNetOfANode(t *testing.T) {
	const certified = "\ncertificate: a\nkey: b\nauthorities: c"
	for keys, want := range map[string]string{"tcp": "", "gnet": "gnet", "tcp" + certified: "tls", "gnet" + certified: "gnet-tls", "gnet-tls" + certified: "gnet-tls"} {
		if c, err := ParseConfig("n.yaml", []byte(Example+"net: "+keys), false); err != nil || c.effectiveNet() != want {
			t.Errorf("%q: %q, %v; want %q", keys, c.effectiveNet(), err, want)
		}
	}
	for _, keys := range []string{"inproc", "tls", "gnet-tls", "gnet\nlibrary: etcd"} {
		if _, err := ParseConfig("n.yaml", []byte(Example+"net: "+keys), false); err == nil || !strings.Contains(err.Error(), "n.yaml:12: net") {
			t.Errorf("%q: %v, want the network refused", keys, err)
		}
	}
}
