package hashicorp

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/millrace/millrace/engine"
)

// Program is what an import needs to know about the FSM.
type Program struct {
	// NewFSM returns an empty FSM that shares nothing with earlier ones. An import needs two.
	NewFSM func() (raft.FSM, error)
	// Digest describes the whole state of an FSM, for example by a hash of its sorted contents. It
	// must not use Snapshot, since it is there to check that.
	Digest func(raft.FSM) (string, error)
	// AcceptLoss permits an import although the data of a majority of the voters is missing. Writes
	// that only those nodes had are lost.
	AcceptLoss bool
}

// Stores has the data of one stopped node of hashicorp/raft.
type Stores struct {
	Name      string // for errors
	Logs      raft.LogStore
	Snapshots Snapshots
}

// Snapshots is the part of a [raft.SnapshotStore] that reads.
type Snapshots interface {
	List() ([]*raft.SnapshotMeta, error)
	Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error)
}

// Import prepares the first node of a new cluster from the directories of all stopped nodes of
// hashicorp/raft. Each has the file raft.db and the folder snapshots, and may be read-only. Import
// uses the node whose log is the newest. That log does not say which entries were committed, so
// all of them take effect. Import fails if so many directories are missing that acknowledged
// writes may be in none of the others. See [engine.ImportState] for the rest.
//
// To verify the program's snapshots, Import restores one into a second FSM and compares the
// digests. It opens no port, although cfg has the node's addresses. If Listen has no host, set
// Advertise, or the first leader has no address until a second node joins.
func Import(cfg engine.Config, p Program, dirs ...string) error {
	var nodes []Stores
	for _, dir := range dirs {
		if slices.ContainsFunc(nodes, func(n Stores) bool { return filepath.Clean(n.Name) == filepath.Clean(dir) }) {
			return fmt.Errorf("%s is given twice, want each node's directory once", dir)
		}
		path := filepath.Join(dir, "raft.db")
		if err := checkSize(path); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		logs, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: readOnly})
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		defer logs.Close()
		nodes = append(nodes, Stores{dir, logs, snapshotFolder(filepath.Join(dir, "snapshots"))})
	}
	return ImportStores(cfg, p, nodes...)
}

var readOnly = &bbolt.Options{ReadOnly: true, Timeout: time.Second}

// checkSize refuses a file that was cut short, which would crash the process when it is read.
func checkSize(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	db, err := bbolt.Open(path, 0, readOnly)
	if errors.Is(err, bolterrors.ErrTimeout) {
		return errors.New("it is locked; its node must be stopped")
	} else if err != nil {
		return fmt.Errorf("it can't be read as a bolt database: %w", err)
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return fmt.Errorf("it has %d bytes, want at least %d; copy it again", info.Size(), tx.Size())
		}
		return nil
	})
}

// ImportStores is [Import] for any stores, such as those of hashicorp/raft-wal. The state passes
// through a temporary file.
func ImportStores(cfg engine.Config, p Program, nodes ...Stores) error {
	if p.NewFSM == nil || p.Digest == nil {
		return errors.New("the Program lacks NewFSM or Digest, want both")
	}
	best, err := newest(nodes)
	if err != nil {
		return err
	}
	if !p.AcceptLoss {
		if err := checkEnough(best, len(nodes)); err != nil {
			return err
		}
	}
	fsm, err := p.NewFSM()
	if err != nil {
		return err
	}
	empty, err := p.Digest(fsm)
	if err != nil {
		return err
	}
	applied, err := restoreNewest(fsm, best.Snapshots)
	if err == nil {
		applied, err = replay(fsm, best.Logs, applied)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", best.Name, err)
	}
	file, err := os.CreateTemp("", "raft-state")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	size, err := save(NewMachine(fsm), file)
	if err != nil {
		return fmt.Errorf("saving the state in %s: %w", file.Name(), err)
	}
	second, err := p.newProof(fsm, empty)
	if err != nil {
		return err
	}
	return engine.ImportState(cfg, second, bufio.NewReader(io.NewSectionReader(file, 0, size)), engine.Index(applied), ownAddress(cfg))
}

// ownAddress returns where peers reach the node. It is "" if that is known only once the node
// listens; the membership then gets the address with its second member.
func ownAddress(cfg engine.Config) string {
	listen := cfg.Listen
	if cfg.Listener != nil {
		listen = cfg.Listener.Addr().String()
	}
	host, port, _ := net.SplitHostPort(cmp.Or(cfg.Advertise, listen)) // ImportState reports invalid ones
	if port == "0" {
		_, port, _ = net.SplitHostPort(listen)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() || port == "" || port == "0" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// proof is an empty state machine whose Restore fails unless it arrives at the expected state. The
// other nodes get nothing but a snapshot, so whatever Persist leaves out would be lost to them.
type proof struct {
	*Machine
	digest func(raft.FSM) (string, error)
	want   string
}

// newProof returns a proof for the state of an FSM. empty is the digest that it had at first.
func (p Program) newProof(filled raft.FSM, empty string) (*proof, error) {
	want, err := p.Digest(filled)
	if err != nil {
		return nil, err
	}
	fsm, err := p.NewFSM()
	if err != nil {
		return nil, err
	}
	got, err := p.Digest(fsm)
	if err == nil && got != empty {
		err = fmt.Errorf("the second FSM of NewFSM begins with the digest %.80q, want %.80q like the first; they must not share their data", got, empty)
	}
	return &proof{NewMachine(fsm), p.Digest, want}, err
}

// Restore implements [engine.Snapshotter].
func (p *proof) Restore(r io.Reader) error {
	if err := p.Machine.Restore(r); err != nil {
		return err
	}
	got, err := p.digest(p.fsm)
	if err == nil && got != p.want {
		err = fmt.Errorf("an empty FSM has the digest %.80q after Restore, want %.80q; Persist must write the whole state", got, p.want)
	}
	return err
}

// newest returns the node that would win an election: the one whose last entry has the greatest
// term, and then the greatest index (Raft 5.4.1). It has every committed entry.
func newest(nodes []Stores) (best Stores, err error) {
	var most raft.Log
	for _, n := range nodes {
		last, err := lastEntry(n)
		if err != nil {
			return best, fmt.Errorf("%s: %w", n.Name, err)
		}
		if compare(&last, &most) > 0 {
			best, most = n, last
		}
	}
	if most.Index == 0 {
		return best, fmt.Errorf("none of the %d nodes has entries or snapshots, want the members of the cluster", len(nodes))
	}
	return best, nil
}

// checkEnough fails if the members whose data is not given may be a majority of the voters, which
// commits entries without the others. A store doesn't say whose it is, so they are only counted.
func checkEnough(best Stores, given int) error {
	members, err := lastConfiguration(best)
	if err != nil {
		return fmt.Errorf("%s: %w", best.Name, err)
	}
	voters := 0
	for _, server := range members.Servers {
		if server.Suffrage == raft.Voter {
			voters++
		}
	}
	if needed := len(members.Servers) - voters/2; given < needed {
		return fmt.Errorf("the data of %d of the cluster's %d nodes may lack acknowledged writes, want that of at least %d; "+
			"if the others are lost, set Program.AcceptLoss", given, len(members.Servers), needed)
	}
	return nil
}

// lastConfiguration returns the newest members that a node knows.
func lastConfiguration(n Stores) (members raft.Configuration, err error) {
	all, err := n.Snapshots.List()
	if err != nil {
		return members, err
	}
	var covered uint64
	if len(all) > 0 {
		members, covered = all[0].Configuration, all[0].Index
	}
	index, err := n.Logs.LastIndex()
	for ; err == nil && index > covered; index-- {
		var log raft.Log
		if err := n.Logs.GetLog(index, &log); err != nil {
			return members, fmt.Errorf("entry %d, which no snapshot contains: %w", index, err)
		}
		if log.Type == raft.LogConfiguration {
			return decodeConfiguration(&log)
		}
	}
	return members, err
}

// decodeConfiguration returns an error where [raft.DecodeConfiguration] panics.
func decodeConfiguration(log *raft.Log) (members raft.Configuration, err error) {
	defer func() {
		if failure := recover(); failure != nil {
			err = fmt.Errorf("entry %d is damaged: %v", log.Index, failure)
		}
	}()
	return raft.DecodeConfiguration(log.Data), nil
}

func compare(a, b *raft.Log) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// lastEntry returns the term and index of the last entry in a node's log or snapshots.
func lastEntry(n Stores) (last raft.Log, err error) {
	index, err := n.Logs.LastIndex()
	if err == nil && index > 0 {
		err = n.Logs.GetLog(index, &last)
	}
	if err != nil {
		return last, err
	}
	all, err := n.Snapshots.List()
	if len(all) > 0 && all[0].Index >= last.Index {
		last = raft.Log{Term: all[0].Term, Index: all[0].Index}
	}
	return last, err
}

// snapshotFolder reads the files of a [raft.FileSnapshotStore]. That store can't be used, because
// it writes a file to test its permissions.
type snapshotFolder string

type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte
}

func (f snapshotFolder) meta(id string) (m snapshotMeta, err error) {
	path := filepath.Join(string(f), id, "meta.json")
	b, err := os.ReadFile(path)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return m, fmt.Errorf("%s: %w", path, err)
	}
	m.ID = id
	return m, nil
}

// List returns the snapshots, the newest first. Like hashicorp/raft, it leaves out those that
// can't be described; the import then fails if the log does not reach back to an older one.
func (f snapshotFolder) List() (all []*raft.SnapshotMeta, err error) {
	entries, err := os.ReadDir(string(f))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), ".tmp") {
			continue
		}
		if m, err := f.meta(e.Name()); err == nil {
			all = append(all, &m.SnapshotMeta)
		} else if errors.Is(err, os.ErrPermission) {
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(b.ID, a.ID))
	})
	return all, err
}

// Open verifies a snapshot, and returns its state.
func (f snapshotFolder) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, err := f.meta(id)
	if err != nil {
		return nil, nil, err
	}
	file, err := os.Open(filepath.Join(string(f), id, "state.bin"))
	if err != nil {
		return nil, nil, err
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	if _, err = io.Copy(sum, file); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err == nil && !bytes.Equal(sum.Sum(nil), m.CRC) {
		err = fmt.Errorf("%s has the checksum %x, want %x", file.Name(), sum.Sum(nil), m.CRC)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return &m.SnapshotMeta, file, nil
}

// restoreNewest loads the newest snapshot, and returns its last index, or 0 if there is none.
func restoreNewest(fsm raft.FSM, snapshots Snapshots) (uint64, error) {
	all, err := snapshots.List()
	if err != nil || len(all) == 0 {
		return 0, err
	}
	_, state, err := snapshots.Open(all[0].ID)
	if err == nil {
		defer state.Close()
		err = fsm.Restore(io.NopCloser(bufio.NewReader(state)))
	}
	if err != nil {
		return 0, fmt.Errorf("snapshot %s: %w", all[0].ID, err)
	}
	return all[0].Index, nil
}

// replay applies the commands after an index, and returns the last index.
func replay(fsm raft.FSM, logs raft.LogStore, applied uint64) (uint64, error) {
	last, err := logs.LastIndex()
	for ; err == nil && applied < last; applied++ {
		var log raft.Log
		if err := logs.GetLog(applied+1, &log); err != nil {
			return 0, fmt.Errorf("entry %d, which no snapshot contains: %w", applied+1, err)
		}
		if log.Type == raft.LogCommand {
			if _, err := apply(fsm, []*raft.Log{&log}); err != nil {
				return 0, err
			}
		}
	}
	return applied, err
}

func save(machine *Machine, to io.Writer) (size int64, err error) {
	source, err := machine.Snapshot()
	if err != nil {
		return 0, err
	}
	defer source.Close()
	buffered := bufio.NewWriter(to)
	size, err = source.WriteTo(buffered)
	return size, errors.Join(err, buffered.Flush())
}
