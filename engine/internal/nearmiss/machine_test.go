package nearmiss

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Parts of state machines, with right and wrong methods.
type (
	applies       struct{}
	takes         struct{}
	restores      struct{}
	restoresFile  struct{}
	knowsApplied  struct{}
	countsApplied struct{}
	neverFails    struct{}
	syncs         struct{}
	syncsLikeAKV  struct{}
	syncsByPoint  struct{}
	ticksByTime   struct{}
	adoptsWithout struct{}
	estimatesInt  struct{}
)

func (applies) Apply([]codec.Entry, []contract.Result) error { return nil }
func (takes) Snapshot() (contract.SnapshotSource, error)     { return nil, nil }
func (restores) Restore(io.Reader) error                     { return nil }
func (restoresFile) Restore(io.ReadCloser) error             { return nil }
func (knowsApplied) Applied() (codec.LogID, error)           { return codec.LogID{}, nil }
func (countsApplied) Applied() int                           { return 0 }
func (neverFails) Applied() codec.LogID                      { return codec.LogID{} }
func (syncs) Sync() (codec.LogID, error)                     { return codec.LogID{}, nil }
func (syncsLikeAKV) Sync() error                             { return nil }
func (*syncsByPoint) Sync() (codec.LogID, error)             { return codec.LogID{}, nil }
func (ticksByTime) Tick(time.Time) error                     { return nil }
func (adoptsWithout) Adopt(io.Reader) error                  { return nil }
func (estimatesInt) EstimateStateBytes() int                 { return 0 }

type (
	inMemoryMachine struct {
		applies
		takes
		restores
	}
	onDiskMachine struct {
		inMemoryMachine
		knowsApplied
		syncs
	}
	syncsWrongly struct {
		inMemoryMachine
		knowsApplied
		syncsLikeAKV
	}
	passedByValue struct {
		inMemoryMachine
		knowsApplied
		syncsByPoint
	}
	withoutSnapshots struct {
		applies
		knowsApplied
		syncs
	}
	restoresWrongly struct {
		applies
		takes
		restoresFile
	}
	bothWrong struct {
		inMemoryMachine
		neverFails
		syncsLikeAKV
	}
	withoutSync struct {
		inMemoryMachine
		knowsApplied
	}
	withOwnMethods struct {
		inMemoryMachine
		countsApplied
		ticksByTime
	}
	adoptsWrongly struct {
		onDiskMachine
		adoptsWithout
	}
	estimatesWrongly struct {
		onDiskMachine
		estimatesInt
	}
)

// State machines on disk that sync in the background, or nearly do.
type (
	inBackground  struct{ onDiskMachine }
	startsWrongly struct{ onDiskMachine }
	startsOwnSync struct{ inMemoryMachine }
	embedsOnDisk  struct{ contract.OnDisk }
)

func (inBackground) StartSync() (func() (codec.LogID, error), error) { return nil, nil }
func (startsWrongly) StartSync() func() error                        { return nil }
func (startsOwnSync) StartSync()                                     {}

// State machines that hide what they wrap. A database has all methods of OnDisk except Apply.
type (
	database      struct{}
	holdsDatabase struct {
		applies
		db *database
	}
	decorates    struct{ contract.Snapshotter }
	ticks        struct{ applies }
	ticksWrongly struct{ applies }
	hidesTicks   struct{ contract.StateMachine }
	ported       struct{ inMemoryMachine }
)

func (*database) Applied() (codec.LogID, error) { return codec.LogID{}, nil }
func (*database) Sync() (codec.LogID, error)    { return codec.LogID{}, nil }
func (ticks) Tick(codec.Entry) error            { return nil }
func (ticksWrongly) Tick(codec.Entry)           {}
func (ported) Applied() (uint64, error)         { return 0, nil }
func (ported) Sync() error                      { return nil }

// State machines with a field for another one.
type (
	refers struct {
		applies
		other ticks
	}
	mayForward struct{ other contract.StateMachine }
	tagged     struct {
		other contract.StateMachine `millrace:"-"`
	}
	numbered struct {
		ticks
		number int
	}
)

func (m mayForward) Apply(entries []codec.Entry, results []contract.Result) error {
	return m.other.Apply(entries, results)
}
func (*tagged) Apply([]codec.Entry, []contract.Result) error { return nil }

func TestNearMisses(t *testing.T) {
	t.Parallel()
	runs, ran := &numbered{number: 1}, &numbered{number: 2}
	defer Runs(runs)()
	Runs(ran)()
	for _, c := range []struct {
		sm              contract.StateMachine
		entryTime       time.Duration
		refusal, warned string
	}{
		{sm: applies{}},
		{sm: inMemoryMachine{}},
		{sm: onDiskMachine{}},
		{sm: &passedByValue{}},
		{sm: withOwnMethods{}},
		{sm: syncsWrongly{}, refusal: "Sync does not have the signature Sync() (engine.LogID, error)"},
		{sm: passedByValue{}, refusal: "Sync has a pointer receiver"},
		{sm: withoutSnapshots{}, refusal: "it also needs Snapshot() (engine.SnapshotSource, error) and Restore(io.Reader) error"},
		{sm: bothWrong{}, refusal: "Applied does not have the signature"},
		{sm: restoresWrongly{}, warned: "the log is never purged: Restore does not have the signature Restore(io.Reader) error"},
		{sm: withoutSync{}, refusal: "there is no Sync() (engine.LogID, error)"},
		{sm: withOwnMethods{}, entryTime: time.Second, warned: "Tick(engine.Entry) error"},
		{sm: holdsDatabase{db: &database{}}, refusal: "it hides Applied() (engine.LogID, error) and Sync() (engine.LogID, error) of the *nearmiss.database"},
		{sm: &decorates{decorates{onDiskMachine{}}}, refusal: "of the nearmiss.onDiskMachine that it wraps"},
		{sm: decorates{inMemoryMachine{}}},
		{sm: ported{}, refusal: "Applied does not have the signature"},
		{sm: ticks{}, entryTime: time.Second},
		{sm: ticksWrongly{}, entryTime: time.Second, refusal: "Tick does not have the signature"},
		{sm: hidesTicks{ticks{}}, entryTime: time.Second, refusal: "it hides Tick(engine.Entry) error"},
		{sm: hidesTicks{ticks{}}},
		{sm: refers{other: ticks{}}, entryTime: time.Second},
		{sm: &tagged{ticks{}}, entryTime: time.Second},
		{sm: mayForward{runs}, entryTime: time.Second},
		{sm: &mayForward{ran}, entryTime: time.Second, refusal: `tag the field millrace:"-"`},
		{sm: inBackground{}},
		{sm: startsOwnSync{}},
		{sm: embedsOnDisk{onDiskMachine{}}},
		{sm: startsWrongly{}, warned: "writes wait for Sync at each snapshot: StartSync does not have the signature"},
		{sm: &embedsOnDisk{inBackground{}}, warned: "it hides StartSync() (func() (engine.LogID, error), error) of the nearmiss.inBackground"},
		{sm: adoptsWrongly{}, warned: "Adopt(io.Reader, engine.LogID) error"},
		{sm: estimatesWrongly{}, warned: "EstimateStateBytes() int64"},
	} {
		var said bytes.Buffer
		err := CheckMachine(c.sm, c.entryTime, slog.New(slog.NewTextHandler(&said, nil)))
		if errors.As(err, new(*contract.ConfigError)) != (c.refusal != "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%T: %v, want %q", c.sm, err, c.refusal)
		}
		if (said.Len() > 0) != (c.warned != "") || !strings.Contains(said.String(), c.warned) {
			t.Errorf("%T: logged %q, want %q", c.sm, &said, c.warned)
		}
	}
}
