package snapshots

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// TestReleasedTimes: hosts of released versions open with their groups, times and member data, at
// each stored protocol level. The program in testdata/timed wrote them.
func TestReleasedTimes(t *testing.T) {
	for commit, level := range map[string]engine.Level{"60f17182": 1, "f2e63b2a": 2, "7310e123": 3, "0f15e299": 3} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			n := newNodes(t, unpackFile(t, "testdata/timed-"+commit+".tar.gz"))
			var hosts []*engine.Host
			network := netio.NewNetwork()
			for id := engine.NodeID(1); id <= 3; id++ {
				h, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
					NodeID: id, ClusterID: "timed", Dir: filepath.Join(n.dir, fmt.Sprint(id)),
					Transport: &lateTransport{net: network, id: id, cluster: "timed"},
				}})
				n.must(err)
				defer h.Close()
				hosts = append(hosts, h)
			}
			for group := engine.GroupID(1); group <= 2; group++ {
				openTimedGroup(n, hosts, group, level)
			}
		})
	}
}

// timedJournal stores each line with its entry's time, as the program in testdata/timed does.
type timedJournal struct{ journal }

func (j *timedJournal) Apply(entries []engine.Entry, _ []engine.Result) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range entries {
		j.lines = append(j.lines, fmt.Sprintf("%d %s", e.Time.UnixMilli(), e.Data))
	}
	return nil
}

func openTimedGroup(n *nodes, hosts []*engine.Host, group engine.GroupID, level engine.Level) {
	state, err := os.ReadFile(filepath.Join(n.dir, fmt.Sprint("state-", group, ".txt")))
	n.must(err)
	want := strings.Fields(string(state))
	text, err := os.ReadFile(filepath.Join(n.dir, fmt.Sprint("membership-", group, ".json")))
	n.must(err)
	var was codec.Membership
	n.must(json.Unmarshal(text, &was))
	if was.RequiredLevel() != level || (was.Nodes[0].Data != "") != (level == 3) {
		n.t.Fatalf("the archive has the membership %+v, want level %d", was, level)
	}

	var members []*engine.Raft
	var journals []*timedJournal
	for _, h := range hosts {
		j := new(timedJournal)
		r, err := h.Open(group, engine.GroupConfig{}, j)
		n.must(err)
		members, journals = append(members, r), append(journals, j)
	}
	pool := engine.NewSessionPool(members[0])
	defer pool.Close(n.ctx)
	result, err := pool.Do(n.ctx, []byte("new"))
	n.must(err)
	for i, r := range members {
		n.must(r.WaitApplied(n.ctx, result.LogID.Index))
		got := strings.Fields(journals[i].text())
		if len(got) != len(want)+2 || strings.Join(got[:len(want)], " ") != strings.Join(want, " ") {
			n.t.Fatalf("host %d has the state\n%s\nwant one more line than\n%s", i+1, journals[i].text(), state)
		}
		// All these times have 13 digits.
		if next, last := got[len(want)], want[len(want)-5]; len(next) != len(last) || next < last {
			n.t.Errorf("host %d: the time went from %s to %s", i+1, last, next)
		}
		m, err := r.Wait(n.ctx, atLevel6)
		n.must(err)
		for k, member := range m.Membership.Nodes {
			if member.Data != was.Nodes[k].Data {
				n.t.Errorf("host %d has the data %q for node %d, want %q", i+1, member.Data, member.ID, was.Nodes[k].Data)
			}
		}
	}
}
