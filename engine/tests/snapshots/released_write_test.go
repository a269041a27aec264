package snapshots

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

var archive = flag.String("released.write", "", "a new file to write the archive to that TestFilesOpenAgain makes")

// TestFilesOpenAgain makes the files that testdata keeps of released versions, and opens them. With
// a checkout of version V,
//
//	go test ./engine/tests/snapshots -run FilesOpenAgain -released.write testdata/released-V.tar.gz
//
// made what [TestReleasedFiles] reads: a version that writes other bytes than those before gets an
// archive of its own.
func TestFilesOpenAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFiles(t, dir)
	if *archive != "" {
		var packed bytes.Buffer
		zipped := gzip.NewWriter(&packed)
		files := tar.NewWriter(zipped)
		if err := errors.Join(files.AddFS(os.DirFS(dir)), files.Close(), zipped.Close(), os.WriteFile(*archive, packed.Bytes(), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	openFiles(t, dir)
	importExport(t, dir)
}

// writer writes the files of a cluster, and records what they must contain.
type writer struct {
	*nodes
	expectation
	log []string
}

// writeFiles fills dir with the directories of the nodes, by ID, with an export, and with the
// expected contents. Nodes 2 and 5 end as after a power failure, and 3 was closed while it led.
func writeFiles(t *testing.T, dir string) {
	w := &writer{nodes: newNodes(t, dir)}
	w.open(1, 2, 3, 4)
	w.must(w.rafts[1].Initialize(w.ctx, codec.NewMembership(codec.SeveralLeadersPerTerm, releasedMembers[:4]...)))
	w.elect(1)
	w.write("first", 1, 2, 3)
	w.snapshot()
	leader := w.leader()
	w.open(5) // too late for the log: it is sent a snapshot
	_, err := leader.ChangeMembership(w.ctx, engine.AddLearner(releasedMembers[4]))
	w.must(err)
	w.write("second", 1, 2, 3)
	w.command("a command whose answer is in a snapshot")
	w.readLog() // an export takes a snapshot
	_, err = w.leader().Export(w.ctx, filepath.Join(dir, "export"))
	w.must(err)
	w.snapshot()
	_, err = w.leader().ChangeMembership(w.ctx, engine.AddLearner(releasedMembers[5]))
	w.must(err)
	w.applied() // node 1 has the state that is brought back
	_, err = w.leader().Restore(w.ctx, strings.NewReader(w.journals[1].text()+"\na line that came with a state"))
	w.must(err)
	w.command("a command whose answer follows from the log")
	w.write("third", 1, 2, 3)
	w.expect()
	w.end(2, 5)
}

// write makes each of some nodes the leader in turn, and proposes enough lines to fill a few
// segments.
func (w *writer) write(part string, leaders ...codec.NodeID) {
	for _, id := range leaders {
		if w.leader().NodeID() != id {
			w.must(w.leader().TransferLeadership(w.ctx, id))
		}
		for batch := range 4 {
			var lines [][]byte
			for line := range 8 {
				lines = append(lines, fmt.Appendf(nil, "%s part, node %d leads, batch %d, line %d%s", part, id, batch, line, strings.Repeat(" and on", 8)))
			}
			_, err := w.leader().ProposeBatch(w.ctx, lines)
			w.must(err)
		}
	}
	w.applied()
}

// command proposes a command in a session, and records what a client has that never got the answer.
func (w *writer) command(text string) {
	s, err := w.leader().OpenSession(w.ctx)
	w.must(err)
	w.must(errOf(w.leader().Submit(w.ctx, engine.Proposal{Data: []byte("a command that was answered"), Session: s})))
	serial, err := s.Reserve()
	w.must(err)
	state := s.State()
	answer, err := s.Retry(w.ctx, serial, []byte(text))
	w.must(err)
	w.Clients = append(w.Clients, client{state, text, string(answer.Data)})
}

// snapshot records the log's text, then takes a snapshot on every node, which purges the log.
func (w *writer) snapshot() {
	w.readLog()
	for id, r := range w.rafts {
		if id != 4 {
			_, err := r.Trigger().Snapshot(w.ctx)
			w.must(err)
		}
	}
}

func (w *writer) readLog() {
	w.log = append(w.log, logText(w.nodes, w.leader(), codec.Index(len(w.log)+1), 0)...)
}

// expect writes down the expected contents.
func (w *writer) expect() {
	w.readLog()
	leader := w.leader()
	w.Leader, w.Term = leader.NodeID(), leader.Metrics().Term
	w.Membership = leader.Membership().Membership
	data, err := json.MarshalIndent(w.expectation, "", "  ")
	w.must(err)
	for name, text := range map[string]string{
		"expect.json": string(data), "log.txt": strings.Join(w.log, "\n"), "state.txt": w.journals[leader.NodeID()].text(),
	} {
		w.must(os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o644))
	}
}

// end closes all nodes, the leader last, so that no other node takes over. Some end as if the power
// had failed during the last batch: their disk has everything before it, and its first bytes.
func (w *writer) end(torn ...codec.NodeID) {
	var before, after map[string][]byte
	durable := func(files map[string][]byte) (all []byte) {
		for _, id := range torn {
			all = append(all, files[filepath.Join(w.dir, fmt.Sprint(id), "DURABLE")]...)
		}
		return all
	}
	for same := false; !same; { // unless the batch began a file, or was noted as durable beside the log
		w.flushed()
		before = w.files(torn)
		_, err := w.leader().Propose(w.ctx, []byte(lastLine))
		w.must(err)
		w.flushed()
		after = w.files(torn)
		same = slices.Equal(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after))) && bytes.Equal(durable(before), durable(after))
	}
	for _, id := range []codec.NodeID{1, 2, 4, 5, 3} {
		w.must(w.rafts[id].Close())
		delete(w.rafts, id)
	}
	for _, id := range torn {
		w.must(os.RemoveAll(filepath.Join(w.dir, fmt.Sprint(id))))
	}
	for name, data := range after {
		w.must(os.MkdirAll(filepath.Dir(name), 0o755))
		w.must(os.WriteFile(name, tear(before[name], data), 0o600))
	}
}

// flushed waits until every node has the leader's entries in its files. It is not enough that a
// node has applied them: it applies what a quorum has stored, even before its own write.
func (w *writer) flushed() {
	w.applied()
	last := w.leader().Metrics().Last.Index
	for _, r := range w.rafts {
		_, err := r.Wait(w.ctx, engine.FlushedAtLeast(last))
		w.must(err)
	}
}

// files returns the files of some nodes once they no longer change: a purge frees space after it
// has returned.
func (w *writer) files(ids []codec.NodeID) map[string][]byte {
	for last := map[string][]byte(nil); ; {
		files := map[string][]byte{}
		for _, id := range ids {
			w.must(filepath.WalkDir(filepath.Join(w.dir, fmt.Sprint(id)), func(name string, d fs.DirEntry, err error) error {
				if err == nil && d.Type().IsRegular() {
					files[name], err = os.ReadFile(name)
				}
				if errors.Is(err, fs.ErrNotExist) { // it was removed meanwhile
					return nil
				}
				return err
			}))
		}
		if w.must(w.ctx.Err()); maps.EqualFunc(files, last, bytes.Equal) {
			return files
		}
		last = files
	}
}

// tear returns a file in which a write changed only the first bytes, fewer than a record has.
func tear(before, after []byte) []byte {
	same := 0
	for same < len(before) && same < len(after) && before[same] == after[same] {
		same++
	}
	torn := min(same+50, len(after))
	return append(slices.Clone(after[:torn]), before[min(torn, len(before)):]...)
}
