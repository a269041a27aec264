package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/join"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal/vfs"
)

// Config describes a node that belongs to no cluster, and what it does itself.
type Config struct {
	Self    codec.Node    // with the incarnation of its log
	Witness bool          // it joins as one
	Learner bool          // Config.JoinAsLearner
	Entries []string      // Config.Join
	Literal bool          // names in Entries are not looked up
	Expect  int           // Config.JoinExpect
	Group   codec.GroupID // in requests
	File    string        // keeps what the node has promised to others
	FS      vfs.FS        // contains File; nil for that of the operating system
	Ask     Ask
	Log     *slog.Logger

	Founders []codec.Node // GroupConfig.Founders
	Removed  bool         // the group was removed from this host
	// Later reports whether the host belongs to another group already; nil for a single node.
	Later func() bool

	Belongs func() bool                                   // whether the node belongs to a cluster now
	Create  func(context.Context, codec.Membership) error // creates one; [consensus.ErrInitialized] if another member was faster
	Shared  *Shared                                       // with the other groups of a host; nil for a single node
}

// Joiner brings a node that belongs to no cluster into one. Package join forms the first one; the
// leader adds later nodes.
type Joiner struct {
	cfg Config
	fs  vfs.FS

	began  time.Time
	waits  atomic.Pointer[string] // what it waits for
	stale  *string                // the member that [Shared] had before this joiner began
	wake   chan struct{}          // capacity 1; ends a pause
	cancel context.CancelFunc     // nil until it runs
	done   chan struct{}

	// mu guards the fields below. There is no single owner: other nodes ask on the goroutines of
	// their connections, and need the answer at once.
	mu   sync.Mutex
	part *join.Formation
}

// New returns a joiner that goes on with what the node has promised before. A nil one can be
// started, stopped and told.
func New(cfg Config) (*Joiner, error) {
	j := &Joiner{cfg: cfg, fs: cfg.FS, began: time.Now(), done: make(chan struct{})}
	if j.fs == nil {
		j.fs = vfs.NewOwned(filepath.Dir(cfg.File), cfg.Log)
	}
	if cfg.Shared == nil {
		j.cfg.Shared = NewShared()
	}
	j.stale, j.wake = j.cfg.Shared.member.Load(), make(chan struct{}, 1)
	waits := "an answer at an address in Config.Join"
	j.waits.Store(&waits)
	var saved join.Saved
	content, err := vfs.ReadFile(j.fs, cfg.File, nil)
	if err == nil {
		saved, err = join.ReadFile(content)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; restore it, or delete it with the data of this node, which belongs to no cluster yet", cfg.File, brief.Error(err))
	}
	j.part = join.New(cfg.Self, cfg.Expect, saved)
	if len(cfg.Founders) > 0 {
		j.part.SetFounders(cfg.Founders)
	}
	if cfg.Removed {
		j.part.SetRemoved()
	}
	return j, nil
}

// save writes what others may be told next. mu must be held.
func (j *Joiner) save() error {
	saved, news := j.part.Unsaved()
	if !news {
		return nil
	}
	err := vfs.ReplaceFile(j.fs, j.cfg.File, saved.AppendFile(nil))
	if err == nil {
		err = j.fs.SyncDir(filepath.Dir(j.cfg.File))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", j.cfg.File, brief.Error(err))
	}
	j.part.WasSaved()
	return nil
}

// Sought notes that a member of a cluster looked for another one here, as for the one that lost
// this machine's disk. So it is asked, too.
func (j *Joiner) Sought(member string) {
	if j != nil {
		j.cfg.Shared.Sought(member)
	}
}

// Start begins to look for a cluster.
func (j *Joiner) Start() {
	if j != nil {
		ctx, cancel := context.WithCancel(context.Background())
		j.cancel = cancel
		// Goroutine: asks other nodes to admit this one; ends once it is admitted, or by Close.
		go j.run(ctx)
	}
}

// Stop ends that.
func (j *Joiner) Stop() {
	if j != nil && j.cancel != nil {
		j.cancel()
		<-j.done
	}
}

const (
	joinEvery   = 250 * time.Millisecond // between two rounds without news
	addedEvery  = time.Second            // once the leader knows the node
	askFirstMax = time.Second            // for a founder to find a node that has its group
)

// run asks all addresses until the node belongs to a cluster.
func (j *Joiner) run(ctx context.Context) {
	defer close(j.done)
	told := newWaitLog(j.cfg.Log, j.began)
	j.found(ctx)
	for j.cfg.Shared.enter(ctx) {
		pause, again := j.rounds(ctx, told)
		j.cfg.Shared.leave()
		if !again {
			return
		}
		j.pause(ctx, pause)
	}
}

// found creates the group if this node is among its given founders. It doesn't wait for a whole
// round, which a silent address would delay. After a failure, the first round tries again and
// reports it.
func (j *Joiner) found(ctx context.Context) {
	if len(j.cfg.Founders) == 0 {
		return
	}
	j.mu.Lock()
	nodes, asksFirst := j.part.Creates(), j.part.AsksFirst()
	j.mu.Unlock()
	r := &round{Joiner: j}
	if asksFirst && j.cfg.Shared.enter(ctx) {
		soon, cancel := context.WithTimeout(ctx, askFirstMax)
		r.run(soon)
		cancel()
		j.cfg.Shared.leave()
	}
	if nodes != nil && r.holder == 0 && ctx.Err() == nil {
		r.form(ctx, nodes)
	}
}

// rounds runs one round, and more for as long as they bring news: other nodes would disturb a
// ballot that waited for other groups. It returns the pause before the next round, if one is
// needed.
func (j *Joiner) rounds(ctx context.Context, told *waitLog) (pause time.Duration, again bool) {
	for ctx.Err() == nil && !j.cfg.Belongs() {
		r := &round{Joiner: j}
		r.run(ctx)
		pause = joinEvery
		switch {
		case ctx.Err() != nil:
			return 0, false
		case r.removed:
			text := "an operator: it was removed from its cluster before it had received anything; open it with an empty directory to add it again"
			j.waits.Store(&text)
			j.cfg.Log.Warn("node was removed from its cluster, and will not rejoin automatically; "+
				"stop it; to add it again, give it an empty directory and a new ID", "leader", r.leader)
			return 0, false
		case r.added:
			pause, r.waits = addedEvery, r.answer
		default:
			r.advance(ctx)
		}
		j.waits.Store(&r.waits)
		if !j.cfg.Belongs() {
			told.note(r.waits, r.conflict)
		}
		if !r.news {
			return pause, true
		}
	}
	return 0, false
}

// round is one request to every address.
type round struct {
	*Joiner
	mu       sync.Mutex // guards the fields below while the requests run
	places   []join.Place
	answer   string // what a member of a cluster answered
	refused  bool   // it refused this node for good
	leader   codec.NodeID
	holder   codec.NodeID // a node that has data of the group, or may have; 0 for none
	followed bool         // the leader was asked
	added    bool
	removed  bool

	news     bool // the next round should begin at once
	waits    string
	conflict bool
}

func (r *round) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx) // ends the requests to silent addresses once the leader has answered
	defer cancel()
	entries := slices.Clone(r.cfg.Entries)
	if member := r.cfg.Shared.member.Load(); member != r.stale {
		entries = append(entries, *member)
	}
	all := lookUp(ctx, entries, r.cfg.Literal)
	answers := map[string]answer{}
	eachAddress(all, func(address string) {
		a := r.askAddress(ctx, cancel, address)
		r.mu.Lock()
		defer r.mu.Unlock()
		answers[address] = a
	})
	for _, e := range all {
		r.places = append(r.places, e.place(answers))
	}
}

// askAddress asks one address, and then the leader if that is somewhere else. answered ends the
// round.
func (r *round) askAddress(ctx context.Context, answered func(), at string) answer {
	from, m, err := r.exchange(ctx, at)
	if from.From != r.cfg.Self.ID && mayHold(&from, m, err) {
		r.mu.Lock()
		r.holder = max(r.holder, from.From) // the same one in each round, for the log
		r.mu.Unlock()
	}
	if err != nil {
		return answer{failure: reasonOf(err), silent: true}
	}
	if m.State != nil {
		return answer{node: from.Incarnation}
	}
	member := answer{failure: fmt.Sprintf("node %d there belongs to a cluster", from.From)}
	if next := r.noteMember(&from, m.Member); next != "" {
		if from, m, err = r.exchange(ctx, next); err == nil && m.Member != nil {
			r.noteMember(&from, m.Member)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.added || r.removed {
		answered()
	}
	return member
}

// mayHold reports whether the outcome of an exchange points to a node with data of the group.
func mayHold(from *codec.Handshake, m *join.Message, err error) bool {
	if err != nil {
		// A host that has the group, but not open, accepts the connection and gives no answer.
		return from.From != 0 && !errors.Is(err, netio.ErrRefused) && !errors.Is(err, netio.ErrUntrusted)
	}
	// Nodes without data may answer as members too, but know no leader, and give a reason.
	a := m.Member
	return a != nil && (a.Leader.ID != 0 || a.Cluster != 0 || (a.Awaits == "" && a.Refused == ""))
}

// exchange asks one address once. If a new node answers, it takes over what that tells.
func (j *Joiner) exchange(ctx context.Context, address string) (codec.Handshake, *join.Message, error) {
	j.mu.Lock()
	err := j.save()
	request := join.Message{Group: j.cfg.Group, Witness: j.cfg.Witness, Learner: j.cfg.Learner}
	if err == nil {
		state := j.part.State()
		request.State = &state
	}
	j.mu.Unlock()
	if err != nil {
		return codec.Handshake{}, nil, err
	}
	from, answer, err := j.cfg.Ask(ctx, address, request.Encode())
	var m *join.Message
	if err == nil {
		m, err = join.ReadMessage(answer)
	}
	if err != nil {
		return from, nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if m.You != "" {
		j.part.SetAddress(m.You)
	}
	if m.State != nil {
		_, err = j.hear(&from, m.State)
	} else if m.Member.Added && j.part.SetAdded(m.Member.Cluster) {
		err = j.save()
	}
	return from, m, err
}

// hear takes over what another new node tells. mu must be held.
func (j *Joiner) hear(from *codec.Handshake, s *join.State) (newFounder bool, err error) {
	newFounder = j.part.Hear(time.Since(j.began), codec.Node{ID: from.From, Address: from.Address, Incarnation: from.Incarnation}, s)
	return newFounder, j.save()
}

// Answer takes over what another new node tells, and fills in what to tell it. An error is one of
// the disk.
func (j *Joiner) Answer(from *codec.Handshake, s *join.State, answer *join.Message) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if awaits := j.part.Abstains(); awaits != "" {
		answer.Member = &join.Member{Awaits: awaits}
		return nil
	}
	j.part.SetNamed()
	newFounder, err := j.hear(from, s)
	if err != nil {
		return err
	}
	if newFounder { // it may be the last one that this node has waited for
		select {
		case j.wake <- struct{}{}:
		default:
		}
	}
	state := j.part.State()
	answer.State = &state
	return nil
}

// noteMember handles the answer of a node that is no new one, and returns the leader's address if
// that should be asked.
func (r *round) noteMember(from *codec.Handshake, m *join.Member) (leader string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case m.Added:
		r.added, r.leader = true, from.From
		r.answer = cmp.Or(m.Awaits, fmt.Sprintf("the log of its cluster from the leader, node %d", from.From))
	case m.Removed:
		r.removed, r.leader = true, from.From
	case r.added:
	case m.Refused != "":
		r.refused, r.answer = true, "another answer: "+m.Refused
	case m.Leader.ID == 0:
		if r.answer == "" {
			r.answer = cmp.Or(m.Awaits, fmt.Sprintf("a leader of the cluster to which node %d at %s belongs", from.From, from.Address))
		}
	case m.Leader.ID == from.From:
		r.answer = cmp.Or(m.Awaits, fmt.Sprintf("the leader, node %d, to add it", from.From))
	case !r.followed && m.Leader.Address != "":
		r.followed = true
		r.answer = fmt.Sprintf("an answer of the leader, node %d at %s", m.Leader.ID, m.Leader.Address)
		return m.Leader.Address
	}
	return ""
}

// advance takes the next step towards the first cluster, unless there is one, and says what the
// node waits for.
func (r *round) advance(ctx context.Context) {
	r.Joiner.mu.Lock()
	r.news = r.part.Advance(time.Since(r.began), r.places)
	err := r.save()
	awaits, first, abstains := r.part.Awaits(r.places), r.part.Creates(), r.part.Abstains()
	asksFirst := r.part.AsksFirst()
	r.Joiner.mu.Unlock()
	switch {
	case err != nil:
		r.waits, r.conflict = "its disk: "+err.Error(), true
	case asksFirst && r.holder != 0 && !r.refused:
		r.waits = fmt.Sprintf("node %d, which seems to have the group already, to open it and find a leader", r.holder)
	case asksFirst && r.holder != 0:
		r.waits, r.conflict = r.answer, true
	case first != nil && (r.answer == "" || len(r.cfg.Founders) > 0): // founders answer each other as members
		r.waits = "the first leader"
		r.form(ctx, first)
	case r.answer != "" || abstains != "":
		r.waits, r.conflict = cmp.Or(r.answer, abstains), r.refused
	default:
		r.waits, r.conflict = cmp.Or(awaits.What, "the new nodes in Config.Join to agree on the first members"), awaits.Operator
		if silent := awaits.Silent; len(silent) > 0 {
			r.waits += "; no answer at " + strings.Join(silent[:min(len(silent), 8)], ", ")
			if r.cfg.Later != nil && r.cfg.Later() {
				r.waits += `; a group that never existed can start without them, given GroupConfig.Founders: see "Creating a group" in docs/groups.md`
			}
		}
	}
}

// form creates the cluster. All its first members do so, with the same membership.
func (r *round) form(ctx context.Context, nodes []codec.Node) {
	err := r.cfg.Create(ctx, codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...))
	switch {
	case err == nil:
		r.cfg.Log.Info("new nodes are forming a cluster", "nodes", len(nodes))
	case errors.Is(err, consensus.ErrInitialized) || ctx.Err() != nil: // another member was faster, and will send the log
	default:
		r.waits, r.conflict = "an operator: the cluster could not be formed: "+err.Error(), true
	}
}

// Advice says what a node without a cluster waits for, or what to do if it does not join by itself.
func (j *Joiner) Advice() string {
	if j == nil {
		return "initialize it or add it to one"
	}
	return "it waits for " + *j.waits.Load()
}
