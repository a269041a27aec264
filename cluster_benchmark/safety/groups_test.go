package safety

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestGroups: each group is checked by itself. Log ids repeat between groups, so that entries in
// the wrong group must be found by their clients.
func TestGroups(t *testing.T) {
	const groups, nodes, clients, puts = 3, 2, 7, 4
	for _, c := range []struct {
		name  string
		spoil func(logs [][]codec.Entry) // of the first node, by group
		want  string
	}{
		{"good", func([][]codec.Entry) {}, ""},
		{"two groups exchanged", func(logs [][]codec.Entry) { logs[1], logs[2] = logs[2], logs[1] }, "group 2: node 1: entry T1-N1-1 is of client 2, which writes to group 3"},
		{"one lost", func(logs [][]codec.Entry) { logs[2] = logs[2][:len(logs[2])-1] }, "group 3: node 1: 7 entries applied, but 8 acknowledged"},
		{"one repeated", func(logs [][]codec.Entry) {
			again := logs[0][len(logs[0])-1]
			again.ID.Index++
			logs[0] = append(logs[0], again)
		}, "group 1: node 1: put 3 of client 6 applied again, at "},
	} {
		var books []*Book
		logs := make([][]codec.Entry, groups)
		for client := range clients {
			book := NewBook(client, 16)
			books = append(books, &book)
			group := client % groups
			for range puts {
				data := make([]byte, 16)
				serial := book.Issue(data)
				id := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: codec.Index(len(logs[group]) + 1)}
				book.Acknowledge(serial, id)
				logs[group] = append(logs[group], codec.Entry{ID: id, Data: data})
			}
		}
		replicas := make([][]*Machine, groups)
		for node := range nodes {
			applied := slices.Clone(logs)
			if node == 0 {
				c.spoil(applied)
			}
			for group := range groups {
				m := NewGroupMachine(clients, 16, group, groups)
				if err := m.Apply(applied[group], nil); err != nil {
					t.Fatal(err)
				}
				replicas[group] = append(replicas[group], m)
			}
		}
		v := Check(books, slices.Concat(replicas...), nil)
		found := slices.ContainsFunc(v.Reasons, func(r string) bool { return strings.HasPrefix(r, c.want) })
		if v.OK != (c.want == "") || found == v.OK {
			t.Errorf("%s: %+v, want %q", c.name, v, c.want)
		}
		if v.Acknowledged != clients*puts || len(v.Hashes) != nodes || (v.Hashes[0] == v.Hashes[1]) != (c.want == "") || v.Applied[1] != clients*puts {
			t.Errorf("%s: %+v", c.name, v)
		}
	}
}

// TestGroupsWithoutClients are no reason to doubt the others. A run without any write proves
// nothing.
func TestGroupsWithoutClients(t *testing.T) {
	book := NewBook(0, 16)
	busy, idle := NewGroupMachine(1, 16, 0, 2), NewGroupMachine(1, 16, 1, 2)
	groups := []*Machine{busy, idle}
	if v := Check([]*Book{&book}, groups, nil); v.OK || len(v.Reasons) > 0 || len(v.Unproven) != 1 {
		t.Errorf("without a write: %+v", v)
	}
	data := make([]byte, 16)
	id := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: 1}
	book.Acknowledge(book.Issue(data), id)
	if err := busy.Apply([]codec.Entry{{ID: id, Data: data}}, nil); err != nil {
		t.Fatal(err)
	}
	if v := Check([]*Book{&book}, groups, nil); !v.OK {
		t.Errorf("%+v, want ok", v)
	}
	if v := Check([]*Book{&book}, groups, []string{"stopped"}); v.OK || !slices.Equal(v.Unproven, []string{"stopped"}) {
		t.Errorf("%+v, want one reason for doubt", v)
	}
}
