package histories

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
)

// alwaysFree lists, by type, the fields that must be zero or empty on an idle node and on a closed
// one.
var alwaysFree = map[string]string{
	// Each limit that a host's groups share is made of these, so a new one needs no entry.
	"share.Limit": "held",
	"share.Part":  "bytes counted",

	// Calls and sessions.
	"calls.Limit":           "running",
	"client.Pool":           "running waiting probing",
	"client.poolSlot":       "calls",
	"client.pooledSession":  "open results listed",
	"client.SharedSessions": "byID",
	"watch.Hub":             "waiting",
	"event.Hub":             "live streams",

	// Writes and requests.
	"pipeline.Intake":    "bytes charged copies answers",
	"pipeline.filling":   "bytes open closed",
	"pipeline.waitList":  "first last needsMemory length calls bytes counted",
	"replica.admitting":  "charged",
	"replica.proposals":  "bytes open watched",
	"replica.operations": "open writes",

	// Snapshots.
	"slots.Slots":        "tickets",
	"snapshots.Limits":   "outgrown keptBytes backlogs backlogBytes",
	"snapshots.skipping": "shared",
	"histories.state":    "sources",
}

// freeWhenIdle lists the fields that a closed node may leave to the garbage collector. If one
// of them also counts toward a total of the host, alwaysFree covers that.
var freeWhenIdle = map[string]string{
	"live.readGate":        "open",
	"node.Mailbox":         "forwardBytes mail.bytes",
	"node.Stages":          "open",
	"pipeline.Applier":     "bytes queue restores",
	"pipeline.CommitStage": "bytes held unflushed",
	"pipeline.StreamStage": "waiting",
	"session.Table":        "pending shares",
	"replica.reads":        "open waiting asked unapplied",
	"replica.relay":        "bytes sent",
	"replica.forwarding":   "sent gathered gatheredBytes",
	"replica.callQueue":    "first last len",
	"replica.upstream":     "bytes",
	"replica.serving":      "bytes byPeer inQueue expiring late traced",
	"replica.operations":   "done",
	"replica.applying":     "loading",
	"consensus.Core":       "deferred reads.n",
	"consensus.progress":   "inflightBytes inflight.n",
	"peers.Table":          "held",
	"snapshots.Group":      "inbox restoring outgrown",
	"snapshots.creating":   "running ticket asks",
	"snapshots.loading":    "pending installing",
	"snapshots.sending":    "sends",
	"snapshots.skipping":   "bytes measuring",
	"snapshots.receiving":  "arrived ticket",
	"shipment.Receiver":    "bytes queue",
	"snapshot.Store":       "unfinished toFree leaving",
	"snapshot.file":        "pins",
	"snapshots.keeping":    "bytes",
	"wal.queue":            "items",
	"wal.reader":           "requests",
	"netio.admission":      "active waiting",
	"netio.stream":         "queue queued unsent groups.queued",
}

// onePerGroup lists the fields that may have an element for each open group, and no more.
var onePerGroup = map[string]string{
	"live.Host":         "groups",
	"host.Network":      "members",
	"host.Timers":       "heap",
	"identity.Registry": "groupMetadata",
	"storage.Storage":   "members",
}

// auditedTypes has the types that a walker passes to [audit.inspect]: those of the tables, and
// those that only have a case there.
var auditedTypes = slices.Concat(
	slices.Collect(maps.Keys(alwaysFree)),
	slices.Collect(maps.Keys(freeWhenIdle)),
	slices.Collect(maps.Keys(onePerGroup)),
	[]string{"wal.Log", "replica.uncommitted"},
)

// auditEvents makes sure that a type can't escape the audit because it was renamed or hidden.
func auditEvents() (events []string) {
	if detectsRaces() {
		return nil
	}
	for _, name := range auditedTypes {
		events = append(events, "audit of "+name)
	}
	return events
}

// checkAllFree fails unless all nodes, running or closed, soon give back everything that they have
// borrowed. No call may be in progress.
func (c *cluster) checkAllFree(when string) {
	// The audit reads without locks, while all other goroutines wait for virtual time to pass. The
	// race detector doesn't know that this orders the reads before their later writes.
	if detectsRaces() || c.t.Failed() {
		return
	}
	for began := time.Now(); ; c.pause(time.Millisecond + time.Since(began)/2) {
		leaks := c.stepLeaders()
		synctest.Wait()
		leaks = append(leaks, c.findLeaks()...)
		if len(leaks) == 0 {
			break
		}
		if time.Since(began) > waitTimeout {
			c.failf("not given back %s:\n%s", when, strings.Join(leaks, "\n"))
			break
		}
	}
	c.audited = slices.DeleteFunc(c.audited, func(m *member) bool { return m.isClosed.Load() })
}

// stepLeaders has the leaders read their mail. At rest they leave the answers to one heartbeat there
// until they send the next, so with several groups some mailbox is nearly always in use. It reports
// a mailbox that holds more than that.
func (c *cluster) stepLeaders() (leaks []string) {
	for _, m := range c.audited {
		if leader, _ := m.Leader(); leader.ID != m.NodeID() || m.isClosed.Load() {
			continue
		}
		synctest.Wait()
		node := object{name: "engine.Raft", value: reflect.ValueOf(m.Raft)}
		held, peers := node.amount("live.Box.mail.Inbox.Packets"), len(m.Membership().Nodes)-1
		if held > int64(peers) {
			leaks = append(leaks, fmt.Sprintf("leader %d has left %d packets in its mailbox, want one from each of %d peers at most",
				m.NodeID(), held, peers))
		}
		if err := m.Inspect(c.t.Context(), func(*engine.View) {}); err != nil {
			c.failf("inspect node %d: %v", m.NodeID(), err)
		}
	}
	return leaks
}

func (c *cluster) findLeaks() []string {
	a := audit{types: map[string]bool{}, incomplete: map[string]int64{}}
	w := newWalker(a.inspect)
	// Running members come first, since a closed one also points to the host that it has left.
	var closed []*member
	for _, m := range c.audited {
		if m.isClosed.Load() {
			closed = append(closed, m)
			continue
		}
		a.subject = subject{fmt.Sprint("node ", m.NodeID()), c.openGroups(m), m.isPoolClosed}
		w.walk(m.Raft, m.pool, m.state)
	}
	a.checkResumable()
	for _, m := range closed {
		if w.hasVisited(m.Raft) {
			a.leaks = append(a.leaks, fmt.Sprintf("host %d still points to a closed member", m.NodeID()))
		}
	}
	for _, m := range closed {
		a.subject = subject{fmt.Sprint("closed node ", m.NodeID()), 0, m.isPoolClosed}
		w.walk(m.Raft, m.pool, m.state)
	}
	for name := range a.types {
		c.saw("audit of " + name)
	}
	return a.leaks
}

// openGroups counts the running members on the machine of m.
func (c *cluster) openGroups(m *member) (n int64) {
	for _, g := range c.groups {
		if !g.members[m.NodeID()-1].Load().isClosed.Load() {
			n++
		}
	}
	return n
}

// audit is one search for leaks.
type audit struct {
	subject
	types map[string]bool
	leaks []string
	// incomplete counts each running node's incomplete snapshots, and forResuming is what may be
	// held for them.
	incomplete  map[string]int64
	forResuming []holding
}

// holding is an amount in a field of a running node.
type holding struct {
	owner, field string
	amount       int64
}

// keptForResuming reports whether a field holds one element for each incomplete snapshot. A
// receiver keeps that until the next one comes, even if its member has caught up from the log
// meanwhile; see "Disks" in docs/deployment.md.
func keptForResuming(o object, field string) bool {
	switch o.name {
	case "snapshot.Store":
		return field == "unfinished"
	case "snapshots.receiving":
		return field == "ticket"
	case "slots.Slots":
		return field == "tickets" && o.holder == "snapshots.Limits.Receive"
	}
	return false
}

// checkResumable reports what a node holds beyond the needs of its incomplete snapshots.
func (a *audit) checkResumable() {
	totals := map[holding]int64{}
	for _, h := range a.forResuming {
		totals[holding{owner: h.owner, field: h.field}] += h.amount
	}
	for h, total := range totals {
		if most := a.incomplete[h.owner]; total > most {
			a.leaks = append(a.leaks, fmt.Sprintf("%s: %s has %d, for %d incomplete snapshots", h.owner, h.field, total, most))
		}
	}
}

// subject is the member that an audit is searching.
type subject struct {
	owner string
	// openGroups counts the groups on its machine. It is 0 if the member is closed.
	openGroups   int64
	isPoolClosed bool
}

func (a *audit) inspect(o object) {
	a.wantAtMost(o, alwaysFree[o.name], 0)
	a.wantAtMost(o, onePerGroup[o.name], a.openGroups)
	if a.openGroups > 0 {
		a.wantAtMost(o, freeWhenIdle[o.name], 0)
	}
	// A type that is in none of the tables must be added to auditedTypes, or it never gets here.
	switch o.name {
	case "client.Pool":
		a.want(o, "idle", o.amount("slots"))
		if a.isPoolClosed {
			a.want(o, "users", 0)
		} else {
			a.want(o, "users", 1)
		}
	case "shipment.Receiver":
		a.incomplete[a.owner] += o.amount("in")
	case "replica.uncommitted":
		a.want(o, "frames", o.amount("head"))
	case "host.Network":
		for _, groups := range o.field("told").Seq2() {
			a.wantAtMost(object{"list.List", "host.Network.told", groups}, "len", a.openGroups)
		}
	case "wal.Log":
		a.inspectCache(o)
		if a.openGroups > 0 {
			a.want(o, "queue.groups", a.openGroups)
		}
	}
}

// inspectCache checks that a log counts only the cached frames of its open groups.
func (a *audit) inspectCache(log object) {
	isShared := log.amount("recent") > 0
	var bytes, counted int64
	for _, v := range log.field("queue.groups").Seq2() {
		g := object{"wal.Group", "wal.queue.groups", v}
		bytes += g.amount("held.bytes")
		if isShared {
			a.want(g, "part.bytes", g.amount("held.bytes"))
			counted += g.amount("part.counted")
		}
	}
	a.want(log, "counters.recentBytes", bytes)
	if isShared {
		a.want(log, "recent.held", counted)
	}
}

// wantAtMost also reports a negative amount, which means that something was given back twice.
func (a *audit) wantAtMost(o object, fields string, most int64) {
	if fields == "" {
		return // most types are in only one table, and the loop would cost even then
	}
	for field := range strings.FieldsSeq(fields) {
		if a.openGroups > 0 && keptForResuming(o, field) {
			a.types[o.name] = true
			a.forResuming = append(a.forResuming, holding{a.owner, o.name + "." + field, o.amount(field)})
			continue
		}
		got := o.amount(field)
		a.compare(o, field, got, min(max(0, got), most))
	}
}

func (a *audit) want(o object, field string, want int64) {
	a.compare(o, field, o.amount(field), want)
}

func (a *audit) compare(o object, field string, got, want int64) {
	a.types[o.name] = true
	if got != want {
		a.leaks = append(a.leaks, fmt.Sprintf("%s: %s.%s (in %s) has %d, want %d", a.owner, o.name, field, o.holder, got, want))
	}
}
