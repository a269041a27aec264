package site

import (
	"cmp"
	"crypto/rand"
	"io"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
)

// Machine runs one node or one host at a time. Its disk outlives them, so to restart a node, close
// it and open it again.
//
// Owner: the test's goroutine. Any goroutine may use the exported fields, and [Machine.Change].
type Machine struct {
	ID      engine.NodeID
	Address string
	// Dir is the data directory.
	Dir  string
	Link *Link
	Disk *Disk
	Cost *Cost

	site    *Site
	running io.Closer
}

// Change changes the hardware.
func (m *Machine) Change(spec Spec) {
	m.Link.Set(spec.RoundTrip, spec.LinkRate)
	m.Link.jitter.set(spec.Jitter)
	m.Disk.Set(spec.SyncTime, spec.DiskRate)
	m.Disk.setTail(spec.SyncTail)
	m.Disk.recycles.Store(spec.Recycled)
	m.Cost.SetEntryTime(spec.ApplyTime)
}

// Config returns the node's configuration, as a program on a real machine would write it.
func (m *Machine) Config() engine.Config {
	cfg := engine.Config{ClusterID: "site", NodeID: m.ID, Seed: uint64(m.ID), Dir: m.Dir, Listen: m.Address}
	if m.site.Adjust != nil {
		m.site.Adjust(&cfg)
	}
	return cfg
}

// Member returns the node's description for a membership.
func (m *Machine) Member() engine.Node {
	return engine.Node{ID: m.ID, Address: m.Address, Witness: m.Config().Witness}
}

// Open starts a node on the machine's link and disk.
func (m *Machine) Open(sm engine.StateMachine) *engine.Raft {
	m.site.t.Helper()
	r, err := engine.Open(m.Plug(m.Mount(m.Config())), sm)
	m.site.must(err)
	m.running = r
	return r
}

// OpenHost starts a host on the machine's link and disk. It replaces the field Config of cfg.
func (m *Machine) OpenHost(cfg engine.HostConfig) *engine.Host {
	m.site.t.Helper()
	cfg.Config = m.Plug(m.Mount(m.Config()))
	host, err := engine.OpenHost(cfg)
	m.site.must(err)
	m.running = host
	return host
}

// Close closes the node or host, if one runs.
func (m *Machine) Close() error {
	running := m.running
	if running == nil {
		return nil
	}
	m.running = nil
	return running.Close()
}

// Plug moves a configuration's Listen to the machine's link, for one start of a node.
func (m *Machine) Plug(cfg engine.Config) engine.Config {
	m.site.t.Helper()
	listener, err := m.Link.Listen(cmp.Or(cfg.Listen, m.Address))
	m.site.must(err)
	cfg.Listen = ""
	cfg.Listener, cfg.Dial = listener, m.Link.Dial
	return cfg
}

// Mount moves a configuration's Dir, if it has one, to the machine's disk, for one start of a node.
// It opens the log, which the node closes.
func (m *Machine) Mount(cfg engine.Config) engine.Config {
	m.site.t.Helper()
	if cfg.Dir == "" {
		return cfg
	}
	log, err := wal.OpenSimulation(LogConfig(cfg), wal.Simulation{FS: m.Disk.FS(), Random: rand.Reader})
	m.site.must(err)
	cfg.SnapshotDir = cmp.Or(cfg.SnapshotDir, filepath.Join(cfg.Dir, "snapshot"))
	cfg.SnapshotFS = m.Disk.FS()
	cfg.Log, cfg.Dir = FileLog{log}, ""
	return cfg
}

// LogConfig returns the settings of a node's log.
func LogConfig(cfg engine.Config) wal.Config {
	return wal.Config{
		Dir: cfg.Dir, ClusterID: cfg.ClusterID, Node: cfg.NodeID, Logger: cfg.Logger,
		SegmentBytes: cfg.SegmentBytes, SpareBytes: cfg.SpareBytes, PreparedBytes: cfg.PreparedBytes,
		RecentBytesMax: cfg.RecentBytesMax,
	}
}

// FileLog adapts a log for [engine.Config].Log, as the engine does for Dir.
type FileLog struct{ *wal.Log }

// OffersReports lets the engine call Purged and Damage, as it does for its own log.
func (FileLog) OffersReports() {}

// Group implements [engine.Log].
func (l FileLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	group, state, err := l.OpenGroup(g, flushed)
	if err != nil {
		return nil, state, err
	}
	return group, state, nil
}
