package node

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/loopback"
)

// echoing answers each command with itself.
type echoing struct{}

func (echoing) Apply(entries []codec.Entry, results []contract.Result) error {
	for i, e := range entries {
		results[i].Data = bytes.Clone(e.Data)
	}
	return nil
}

func init() {
	open := func(string) (contract.StateMachine, error) { return echoing{}, nil }
	own.Register(own.Workload{Name: "echo", New: open, Commands: slices.Values([][]byte{nil})})
}

func TestWorkloadResultsReachRemoteClients(t *testing.T) {
	t.Parallel()
	peers, err := loopback.Free()
	if err != nil {
		t.Fatal(err)
	}
	n, err := Open(Config{
		Cluster: "test", Node: 1, Peers: peers, Clients: "127.0.0.1:0", Store: setting.StoreMemory,
		Members: map[codec.NodeID]string{1: peers}, Workload: "echo", StateDir: t.TempDir(),
	}, result.Build{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	cluster, err := Connect(t.Context(), setting.Scenario{Nodes: 1, Clients: 1}, []string{n.Addr()}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	proposer, err := cluster.Proposer()
	if err != nil {
		t.Fatal(err)
	}
	var writes [][]byte
	for i, size := range []int{3, 0, 2 << 20} { // the last answer comes in pieces
		writes = append(writes, bytes.Repeat([]byte{byte(i)}, safety.IdentityBytes+size))
	}
	results, err := proposer.ProposeBatch(t.Context(), writes)
	if err != nil {
		t.Fatal(err)
	}
	for i, write := range writes {
		if want := write[safety.IdentityBytes:]; !bytes.Equal(results[i].Data, want) {
			t.Errorf("result %d has %d bytes, want its command of %d", i, len(results[i].Data), len(want))
		}
	}
}

func TestWorkloadResultsMustBeWhole(t *testing.T) {
	applied := []contract.Result{{Data: []byte("abc")}, {}}
	whole := appendData(appendApplied(nil, applied), applied)
	longer := append(slices.Clone(whole), 0)
	for n := len(applied)*idBytes + 1; n <= len(longer); n++ {
		if _, err := readApplied(longer[:n], len(applied), nil); errors.Is(err, codec.ErrCorrupt) == (n == len(whole)) {
			t.Errorf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
}
