package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shirou/gopsutil/v4/disk"
	"github.com/xtaci/smux"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/meter"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/internal/brief"
)

// AgentCommand is the first argument of a program that is to call [Agent] with its second.
const AgentCommand = "host-process"

// Paths in an agent's directory.
const (
	// Suite is the program that runs as the agent.
	Suite      = "./cluster_benchmark"
	dataDir    = cleanup.DataName
	socketName = "launch.sock"
)

// agent works for a [Cluster] on one host.
type agent struct {
	dir     *cleanup.Dir
	session *smux.Session
	// using is read-locked for each process that may write to the data directory. There is no
	// single owner: each call has its own goroutine.
	using sync.RWMutex
	// last is the previous reading for opLoad. It needs the write lock of using.
	last reading
	// meter runs from opMeter to opTrace.
	meter atomic.Pointer[meter.Meter]
}

// Agent moves this program into a new directory in folder, and serves a [Cluster] until it is gone.
// It changes the working directory.
func Agent(folder string, in io.Reader, out io.WriteCloser) (err error) {
	ctx, stop := cleanup.Context(context.Background())
	defer stop()
	if folder, err = filepath.Abs(folder); err != nil {
		return err
	}
	var created cleanup.NewDirectories
	defer func() { created.RemoveEmpty() }()
	if err := created.Create(folder); err != nil {
		return err
	}
	_, _ = cleanup.Sweep(folder) // leftovers that stay only take space
	a := new(agent)
	if a.dir, err = cleanup.MakeDir(folder); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.remove()) }()
	if err := errors.Join(os.Rename(os.Args[0], filepath.Join(a.dir.Path, Suite)), os.Chdir(a.dir.Path)); err != nil {
		return err
	}
	launchers, err := net.Listen("unix", socketName)
	if err != nil {
		return err
	}
	defer launchers.Close()
	fmt.Fprintln(out, marker, readyWord) // the session notices a failure
	// The session ends with the process, so that heartbeats go on while the directory is removed.
	watched := &watchedReader{Reader: in}
	if a.session, err = smux.Server(pipes{watched, out}, sessionConfig()); err != nil {
		return err
	}
	// Goroutine: ends a session that has fallen silent; ends with ctx.
	go watched.watch(ctx, func(silence time.Duration) {
		if silence >= silenceMax {
			_ = a.session.Close() // it may be closed already
		}
	})
	return a.serve(ctx, launchers)
}

// serve answers calls until the connection ends, a signal arrives, or the disk is full.
func (a *agent) serve(signalled context.Context, launchers net.Listener) error {
	ctx, end := context.WithCancel(signalled)
	defer end()
	accept := func(next func() (io.ReadWriteCloser, error), do func(*task) (reply, error)) {
		defer end()
		for stream, err := next(); err == nil; stream, err = next() {
			// Goroutine: answers a call; ends with ctx.
			go answer(ctx, stream, do)
		}
	}
	// Goroutine: accepts the cluster's calls; ends with the process.
	go accept(a.session.Accept, a.do)
	// Goroutine: accepts the launchers' calls; ends with their listener.
	go accept(func() (io.ReadWriteCloser, error) { return launchers.Accept() }, func(t *task) (reply, error) { return forward(t, a.session) })

	ticker := time.NewTicker(spaceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := a.checkSpace(); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(signalled)
		}
	}
}

func (a *agent) do(t *task) (r reply, err error) {
	switch t.Op {
	case opDescribe:
		r.Machine, r.Data = result.ThisMachine(dataDir), coresID()
	case opPut:
		err = writePrograms(t.Files)
	case opGet:
		if r.Data, err = fs.ReadFile(os.DirFS("."), t.Path); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	case opEmpty:
		a.using.Lock()
		defer a.using.Unlock()
		err = errors.Join(a.checkSpace(), a.dir.Empty())
	case opLoad:
		r.Load = a.load()
	case opMeter:
		a.meter.Swap(meter.Start(t.aborted, Suite)).Stop()
	case opTrace:
		r.Now = time.Now()
		r.Trace = a.meter.Swap(nil).Stop()
	case opSync:
		r.Time, err = target.SyncTime(dataDir)
	case opListen:
		err = listen(t)
	case opDial:
		r.Time, err = dial(t)
	case opLoopback:
		r.Data = loopbackOf(t.Addresses[0])
	case opMeasure:
		r.Data, err = a.measure(t)
	case opNode:
		err = a.runNode(t)
	default:
		err = fmt.Errorf("unknown operation %d", t.Op)
	}
	return r, err
}

// writeFiles writes programs or certificates into the agent's directory.
func writeFiles(files map[string][]byte) error {
	root, err := os.OpenRoot(".")
	if err != nil {
		return err
	}
	defer root.Close()
	for name, data := range files {
		// A page that is written back later would slow down the syncs of the first measurement.
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_SYNC, 0o700)
		if err != nil {
			return err
		}
		_, err = file.Write(data)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// remove waits for the processes, which have been killed, and removes the directory.
func (a *agent) remove() error {
	a.meter.Swap(nil).Stop()
	a.using.Lock() // for ever, so that no further process starts
	// The children of a killed measurement end a moment after it, and may still create files.
	ctx, cancel := context.WithTimeout(context.Background(), reasonTimeout)
	defer cancel()
	_ = target.Await(ctx, func() error { return os.RemoveAll(a.dir.Data()) }) // Remove reports what stays
	return a.dir.Remove()
}

const (
	// startBytesMin has room for the programs, a log that is being reused, and the reserve.
	startBytesMin = 400 << 20
	// reserveBytes is the size of the largest file that a library allocates at once. With less, a
	// node may fail, and its library would get the blame.
	reserveBytes  = 64 << 20
	spaceInterval = 200 * time.Millisecond
)

func (a *agent) checkSpace() error {
	usage, err := disk.Usage(a.dir.Path)
	if err != nil {
		return fmt.Errorf("%s: %w", brief.Value(a.dir.Path), err)
	}
	return checkSpace(filepath.Dir(a.dir.Path), usage.Free, reserveBytes)
}

func checkSpace(dir string, free, least uint64) error {
	if free >= least {
		return nil
	}
	return fmt.Errorf("the disk is full: %s has %d MiB of free space, want at least %d, or another --data-dir", brief.Value(dir), free>>20, least>>20)
}
