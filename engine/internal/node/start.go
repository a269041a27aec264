package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/offline"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/pipeline"
)

// StartStep is a step of [Life.Start].
type StartStep uint8

// The steps of a start; startSteps has their order.
const (
	OpenLog StartStep = iota
	DeleteFormer
	OpenSnapshots
	PickSnapshot
	MakeMember
	CheckData
	Connect
	StartApplier
	Claim
)

// startSteps is the order of a member's start.
var startSteps = [...]struct {
	step StartStep
	take func(*starting) error
}{
	// The log comes first, because it says which snapshots are still the group's.
	{OpenLog, (*starting).openLog},
	// A group that returns after its removal would otherwise start from its former state.
	{DeleteFormer, (*starting).deleteFormer},
	{OpenSnapshots, (*starting).openSnapshots},
	// The member needs the snapshot's membership and last entry, which the log may have purged.
	{PickSnapshot, (*starting).pickSnapshot},
	{MakeMember, (*starting).makeMember},
	// A node that is refused must not have been seen by its peers, which would remember its
	// incarnation, nor have passed anything to its state machine.
	{CheckData, (*starting).checkData},
	// An address in use is the likeliest failure, so it comes while the state machine is untouched.
	{Connect, (*starting).connect},
	{StartApplier, (*starting).startApplier},
	// The claim would vouch for snapshots of another log if it came before the check.
	{Claim, (*starting).claim},
}

// Found is what a start has read from the disk so far.
type Found struct {
	Log      codec.LogState       // after [OpenLog]
	Snapshot snapshots.StartPoint // after [PickSnapshot]
}

// starting has what only the start needs, so that a running member does not keep it in memory.
type starting struct {
	*Life
	cfg   *Config
	found Found
}

// Start opens the parts of a member. Its first round may follow once [storage.Group.WhenListed]
// allows it. After an error, all parts are closed, including the transport.
func (l *Life) Start(cfg *Config, driver Driver) error {
	*l = Life{
		Files:  cfg.Storage.Group(cfg.Replica.Group),
		driver: driver, transport: cfg.Transport, intake: cfg.Intake,
	}
	s := &starting{Life: l, cfg: cfg}
	for _, next := range startSteps {
		err := driver.Starting(next.step, &s.found)
		if err == nil {
			err = next.take(s)
		}
		if err != nil {
			return errors.Join(err, l.Abandon())
		}
	}
	return nil
}

// Abandon closes the parts that are open, without answering anybody, as after a failed start.
func (l *Life) Abandon() (err error) {
	if l.Metadata != nil {
		l.Metadata.Close()
	}
	if l.Snapshots != nil {
		l.Snapshots.Stop(contract.ErrStopped)
		l.driver.AwaitJobs()
		err = l.Snapshots.Close()
	}
	return errors.Join(err, l.transport.Close(), l.Files.Close())
}

// named adds the node to an error, unless that is nil.
func (s *starting) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("node %d: %w", s.cfg.Replica.Node, err)
}

func (s *starting) openLog() (err error) {
	if !s.cfg.Idle { // its stand-in says nothing about the kind of the real state machine
		s.Files.List(s.cfg.Machine)
	}
	s.GroupLog, s.found.Log, err = s.Files.OpenLog(s.driver.Flushed)
	return err
}

// deleteFormer deletes what the group left beside the log when it was removed from this node, in
// case a crash interrupted that.
func (s *starting) deleteFormer() error {
	if !replica.StartsAnew(&s.found.Log) {
		return nil
	}
	group := s.cfg.Replica.Group
	s.cfg.Registry.Forget(group)
	if err := s.Files.DeleteSnapshots(); err != nil {
		return s.named(fmt.Errorf("delete the snapshots of its former member of group %d: %w", group, err))
	}
	return nil
}

func (s *starting) openSnapshots() (err error) {
	s.Files.ConfigureSnapshots(&s.cfg.Snapshots)
	if s.Snapshots, err = snapshots.Open(s.cfg.Snapshots, s.cfg.Machine, s.cfg.Env); err != nil {
		return s.named(err)
	}
	// The log may need space before the start is over, and the deleted snapshots can give it.
	if !s.cfg.Idle {
		driver := s.driver
		s.Files.Register(storage.Member{
			Snapshots: s.Snapshots,
			InRound:   s.cfg.Env.Post,
			Request: func(a replica.Request) bool {
				return driver.Post(func(m *replica.Inbox) { m.Requests = append(m.Requests, a) })
			},
		})
	}
	return nil
}

func (s *starting) pickSnapshot() error {
	log := &s.found.Log
	from, err := s.Snapshots.Pick(s.cfg.Machine, log)
	if err == nil {
		err = s.checkUnusedSnapshots()
	}
	s.found.Snapshot, log.Snapshot, log.Past = from, from.Base, from.Past
	return s.named(err)
}

// checkUnusedSnapshots rejects a state machine without snapshots if there are any: without their
// contents, as after an import, its state would differ from that of other nodes.
func (s *starting) checkUnusedSnapshots() error {
	sm, place := s.cfg.Machine, &s.cfg.Snapshots
	if _, can := sm.(contract.Snapshotter); can || sm == nil || place.Dir == "" {
		return nil
	}
	if err := offline.MustBeEmpty(place.FS, filepath.Join(place.Dir, fmt.Sprint(place.Group))); err != nil {
		return fmt.Errorf("the state machine %T is %w: %w", sm, pipeline.ErrNotSnapshotter, err)
	}
	return nil
}

func (s *starting) makeMember() (err error) {
	driver := s.driver
	s.Metadata = s.cfg.Registry.Metadata(s.cfg.Replica.Group, func(id codec.NodeID) {
		driver.Post(func(m *replica.Inbox) { m.Trusted = append(m.Trusted, id) })
	})
	s.Member, err = replica.New(s.cfg.Replica, s.found.Log, driver.Now(), driver.Parts())
	return s.named(err)
}

// checkData has the reasons to refuse a member although its log and snapshots are intact.
func (s *starting) checkData() error {
	if err := s.Member.CheckWitness(); err != nil {
		return err
	}
	if !s.cfg.Idle {
		if err := s.checkSnapshotNeeded(); err != nil {
			return err
		}
		if err := s.Files.CheckSnapshot(&s.found.Log); err != nil {
			return err
		}
	}
	for f := range s.found.Log.All() {
		if f.HeaderOnly && !s.cfg.Replica.Witness {
			return fmt.Errorf("node %d is opened as an ordinary member, but its log has entry %v without its content: %w",
				s.cfg.Replica.Node, f.LastID(), consensus.ErrWitnessLog)
		}
	}
	return nil
}

// checkSnapshotNeeded rejects a node that needs a snapshot which no other node can send.
func (s *starting) checkSnapshotNeeded() error {
	core, id := s.Member.Core(), s.cfg.Replica.Node
	if m := core.Membership(); m == nil || !core.Status().WantsSnapshot || !m.IsOnlyVoter(id) {
		return nil
	}
	needed := "a good snapshot file"
	if store := s.Snapshots.Store(); store != nil {
		if newest, _ := store.Newest(); newest.Stateless {
			needed = "the state machine's own files"
		}
	}
	return fmt.Errorf("node %d: its log begins after %v, no intact snapshot covers the entries before, and there is no "+
		"other voter to send one; put %s back, or import an export into an empty directory: %w",
		id, s.found.Log.Base.ID, needed, codec.ErrCorrupt)
}

func (s *starting) connect() error { return s.driver.Connect() }

func (s *starting) startApplier() (err error) {
	driver, manual := s.driver, s.cfg.ManualApplier
	member, from := s.Member, &s.found.Snapshot
	if s.cfg.Idle {
		manual = func() time.Duration { return 0 }
	} else {
		from.Verdict = member.StandingVerdict(from.Saved())
	}
	wake := func() { driver.Post(func(*replica.Inbox) {}) }
	s.Applier, err = s.Snapshots.Start(s.cfg.Machine, member, from, &s.found.Log, manual, pipeline.ApplierEvents{
		Room: wake,
		Judged: func(v *pipeline.Verdict) {
			member.SaveVerdict(v)
			wake()
		},
		Failed:        driver.ApplierFailed,
		Took:          s.cfg.ApplyTime,
		ResultDropped: s.cfg.ResultDropped,
	})
	if err == nil && s.cfg.Idle {
		s.Applier.Cut() // otherwise closing it would apply what waits
	}
	return s.named(err)
}

func (s *starting) claim() error {
	s.Files.Started()
	return nil
}
