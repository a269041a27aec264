package testbed

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/door"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// Nearby is a site with a short round trip. Without one, a client that never pauses would keep
// virtual time from passing.
var Nearby = site.Spec{RoundTrip: time.Millisecond}

// Place puts one start of a node or a host on a machine's disk. In virtual time, which a real
// socket would stop, it also puts it on the machine's link.
func Place(m *site.Machine, cfg engine.Config) engine.Config {
	if isTimeVirtual() && cfg.Listen != "" {
		cfg = m.Plug(cfg)
	}
	return onDisk(m.Disk, cfg)
}

// OpenOn opens a node on a machine; see [Place]. If that fails, the address is free again.
func OpenOn(m *site.Machine, cfg engine.Config, sm engine.StateMachine) (*engine.Raft, error) {
	cfg = Place(m, cfg)
	r, err := engine.Open(cfg, sm)
	closeListenerAfter(err, cfg)
	return r, err
}

// OpenHostOn is like [OpenOn] for a host.
func OpenHostOn(m *site.Machine, cfg engine.Config) (*engine.Host, error) {
	cfg = Place(m, cfg)
	host, err := engine.OpenHost(engine.HostConfig{Config: cfg})
	closeListenerAfter(err, cfg)
	return host, err
}

func closeListenerAfter(err error, cfg engine.Config) {
	if err != nil && cfg.Listener != nil {
		cfg.Listener.Close()
	}
}

// PlaceAlone is like [Place] for a node or a host without peers, which gets a site of its own.
func PlaceAlone(t testing.TB, cfg engine.Config) engine.Config {
	return Place(site.New(t, Nearby).Machine(1), cfg)
}

// isTimeVirtual reports whether the caller runs under testing/synctest, whose clock starts in 2000.
func isTimeVirtual() bool { return time.Now().Year() == 2000 }

// needsRealDisk reports whether a configuration asks for a way of writing that the model lacks.
func needsRealDisk(cfg engine.Config) bool {
	return cfg.WALBackend == wal.BackendTidwall || cfg.WALWrites != ""
}

// onDisk puts a node's files on a modeled disk. Unlike [site.Machine.Mount] it keeps Dir, which the
// node needs to join a cluster and to repair itself.
func onDisk(disk *site.Disk, cfg engine.Config) engine.Config {
	if needsRealDisk(cfg) {
		return cfg
	}
	var files vfs.FS = datedFiles{disk.FS()}
	// With SnapshotFS, the engine would no longer check that Dir, SnapshotDir and exports lie
	// apart.
	if cfg.Dir == "" && cfg.SnapshotDir != "" && cfg.SnapshotFS == nil {
		cfg.SnapshotFS = files
	}
	door.Of(&cfg).FS = files
	return cfg
}

// AdmitAll lifts a node's admission windows.
func AdmitAll(cfg *engine.Config) { cfg.NoAdaptiveAdmission = true }

// KeepOnlyForMembers keeps entries for members as if Keep were unset, and no others. With the
// default, a test would have to write hundreds of megabytes to see a difference.
func KeepOnlyForMembers(cfg *engine.Config) {
	cfg.Keep = engine.LogKeep{Entries: -1}
	door.Of(cfg).KeepsForMembers = true
}

// datedFiles adds the times of the real files to a modeled disk, for policies on a snapshot's age.
type datedFiles struct{ vfs.FS }

func (datedFiles) Age(name string) (time.Duration, error) { return vfs.OS{}.Age(name) }

func (f datedFiles) FreeBytes(dir string) (int64, error) {
	free, _ := vfs.FreeBytes(f.FS, dir) // a modeled disk always knows it
	return free, nil
}

// FileLog adapts a log as the engine does for [engine.Config].Dir.
type FileLog = site.FileLog

// OpenFileLog opens the log of a node in its directory, on a modeled disk whose syncs take no time.
func OpenFileLog(t testing.TB, cfg engine.Config) engine.Log {
	t.Helper()
	return openFileLog(t, site.NewDisk(0), cfg)
}

// openFileLog opens a log on a modeled disk, or on the real one if disk is nil.
func openFileLog(t testing.TB, disk *site.Disk, cfg engine.Config) (log FileLog) {
	t.Helper()
	settings := site.LogConfig(cfg)
	settings.Backend, settings.Writes = cfg.WALBackend, cfg.WALWrites
	var err error
	if disk == nil || needsRealDisk(cfg) {
		log.Log, err = wal.Open(settings)
	} else {
		log.Log, err = wal.OpenSimulation(settings, wal.Simulation{FS: disk.FS(), Random: rand.Reader})
	}
	if err != nil {
		t.Fatal(err)
	}
	return log
}
