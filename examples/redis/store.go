package main

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"

	"github.com/tidwall/btree"

	"github.com/millrace/millrace/engine"
)

// store is the state machine of one group: its share of the keys.
type store struct {
	group, groups int // its number, from 0, and how many there are

	mu      sync.RWMutex // clients read while the node applies entries
	keys    table[*item]
	expires *btree.BTreeG[deadline] // of the keys that have one, the next one first
	clock   int64                   // the time of the last entry, in milliseconds: what has expired by then is gone, on every node
	changes uint64                  // counts them, for the versions of keys
	epoch   uint64                  // counts snapshots

	awaited sync.Map // from the seeds of requests that this node's clients wait for to channels for the answers
}

// item is the value of a key.
type item struct {
	value   any    // string, *hash, *set, *sortedSet or *list
	expires int64  // in milliseconds, or 0
	version uint64 // of the last change; WATCH compares it
	epoch   uint64 // Invariant: a value with an older epoch than the store's belongs to a snapshot, and is copied before it is changed
}

type (
	hash = table[string]
	set  = table[struct{}]
)

type deadline struct {
	at  int64
	key string
}

func newStore(group, groups int) *store {
	s := &store{group: group, groups: groups}
	s.clear()
	return s
}

func (s *store) clear() {
	s.keys = table[*item]{}
	s.expires = btree.NewBTreeGOptions(func(a, b deadline) bool {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.key, b.key)) < 0
	}, btree.Options{NoLocks: true})
}

// Apply executes the commands of committed entries. An entry that can't be read comes from a newer
// version of this program: the node stops, since it would differ from the others without it.
func (s *store) Apply(entries []engine.Entry, results []engine.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, e := range entries {
		r, err := decode(e.Data)
		if err != nil {
			return fmt.Errorf("entry %v: %w", e.ID, err)
		}
		if e.Time.IsZero() {
			s.advanceBy(&r)
		} else {
			s.clock = e.Time.UnixMilli()
		}
		s.removeExpired()
		run := &execution{store: s, now: s.clock, seed: r.seed, answersMax: writeAnswersMax, complete: r.complete, reply: reply{resp3: r.resp3}}
		if err := run.all(r.calls); err != nil {
			return fmt.Errorf("entry %v: %w", e.ID, err)
		}
		results[i].Data = run.out
		if own, found := s.awaited.LoadAndDelete(r.seed); found {
			own.(chan []byte) <- run.out
		}
	}
	return nil
}

// Tick removes the keys that have expired while no client writes.
func (s *store) Tick(e engine.Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock = e.Time.UnixMilli()
	for n := 0; n < 10 && s.removeExpired(); n++ { // clients wait for a few milliseconds at most
	}
	return nil
}

// advanceBy sets the time to that of a request from version 0.3, whose entries have none. A request
// without commands corrects it, if another node's clock was over a minute ahead.
func (s *store) advanceBy(r *request) {
	if len(r.calls) == 0 && s.clock > r.now+60_000 {
		for s.removeExpired() {
		}
		s.clock = r.now
	}
	s.clock = max(s.clock, r.now)
}

// read answers a request that changes nothing. If a key has expired by this node's clock but not
// yet by the log's, another node might still return it later. The answers are then undecided: the
// request has to go through the log, which decides that for all nodes.
func (s *store) read(r *request) (answers []byte, decided bool, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	run := &execution{store: s, now: max(r.now, s.clock), seed: r.seed, answersMax: readAnswersMax, reply: reply{resp3: r.resp3}}
	err = run.all(r.calls)
	return run.out, !run.undecided, err
}

// removeExpired frees the memory of keys whose time is over. It removes some at a time, so that
// nobody waits for it, and reports whether there may be more; lookup ignores them.
func (s *store) removeExpired() (more bool) {
	for range 1000 {
		next, found := s.expires.Min()
		if !found || next.at > s.clock {
			return false
		}
		s.remove(next.key)
	}
	return true
}

// size returns the number of keys, and how many of them expire.
func (s *store) size() (keys, expires int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.keys.Len(), s.expires.Len()
}

func (s *store) remove(key string) {
	s.unschedule(key)
	s.keys.delete(key)
}

func (s *store) unschedule(key string) {
	if i, found := s.keys.get(key); found && i.expires != 0 {
		s.expires.Delete(deadline{i.expires, key})
	}
}

// put sets the item of a key and chooses its version. An item whose time is over removes the key,
// and so does an empty collection.
func (s *store) put(key string, i *item) {
	if c, is := i.value.(interface{ Len() int }); is && c.Len() == 0 || i.expires != 0 && i.expires <= s.clock {
		s.remove(key)
		return
	}
	s.unschedule(key)
	if i.expires != 0 {
		s.expires.Set(deadline{i.expires, key})
	}
	s.changes++
	i.version = s.changes
	s.keys.put(key, i)
}

// execution executes the commands of one request.
type execution struct {
	*store
	reply
	args      []string // of the current command, with its name
	now       int64
	seed      uint64
	random    *rand.Rand // from the seed; see choose
	undecided bool       // see [store.read]
	err       string     // of the current command

	answersMax int  // size of the answers together, in bytes
	complete   bool // see [request]
}

// A short command can ask for the same large value many times. So answers are limited, by more than
// a write's own answer needs: the engine returns at most 16 MiB to the node that proposed an entry.
const (
	writeAnswersMax = 15 << 20
	readAnswersMax  = 256 << 20
	answersTooLarge = "ERR the answers to what was sent together are too large"
	notExecuted     = "ERR not executed, because the answers to what was sent before it are too large"
	answerLeftOut   = "ERR the command has taken effect, but the answers to what was sent together are too large"
)

// all executes calls and joins their answers. Only a call that this program does not know is an
// error.
func (e *execution) all(calls [][]string) error {
	for i := 0; i < len(calls); i++ {
		start := len(e.out)
		e.out = append(e.out, 0, 0, 0, 0)
		if calls[i][0] == transaction && len(calls[i]) > 1 {
			size, err := strconv.Atoi(calls[i][1])
			if err != nil || size < 0 || size >= len(calls)-i {
				return fmt.Errorf("%w: a transaction of %.20s commands", errEntry, calls[i][1])
			}
			if err := e.atomically(calls[i+1:i+1+size], calls[i][2:]); err != nil {
				return err
			}
			i += size
		} else if err := e.one(calls[i]); err != nil {
			return err
		}
		binary.LittleEndian.PutUint32(e.out[start:], uint32(len(e.out)-start-4))
	}
	return nil
}

// These calls come from this program, not from a client.
const (
	transaction = "exec"  // precedes the calls of a transaction, with their number, then the keys that it watches and their versions
	versions    = "watch" // answers with the versions of keys
	known       = "known" // has its answer as an argument
)

func (e *execution) atomically(calls [][]string, watched []string) error {
	for i := 0; i+1 < len(watched); i += 2 {
		if version(e.lookup(watched[i])) != watched[i+1] {
			e.nullArray()
			return nil
		}
	}
	e.array(len(calls))
	for _, call := range calls {
		if err := e.one(call); err != nil {
			return err
		}
	}
	return nil
}

func version(i *item) string {
	if i == nil {
		return "0"
	}
	return strconv.FormatUint(i.version, 10)
}

func (e *execution) one(call []string) error {
	e.bytesMax, e.shortened = 0, false
	switch call[0] {
	case versions:
		e.array(len(call) - 1)
		for _, key := range call[1:] {
			e.bulk(version(e.lookup(key)))
		}
		return nil
	case known:
		e.out = append(e.out, strings.Join(call[1:], "")...)
		return nil
	}
	c := commands[call[0]]
	if c == nil || !accepts(c.arity, len(call)) {
		return fmt.Errorf("%w: %.100q with %d arguments", errEntry, call[0], len(call)-1)
	}
	start := len(e.out)
	e.args, e.err = call, ""
	reads := c.flags&writes == 0
	if reads {
		e.bytesMax = e.answersMax
	}
	if start > e.answersMax && (reads || !e.complete) {
		e.fail(notExecuted)
	} else if c.run(e); e.shortened && reads {
		e.fail(answersTooLarge)
	} else if e.shortened {
		e.fail(answerLeftOut)
	}
	if e.failed() {
		e.out = e.out[:start]
		e.reply.fail(e.err)
	}
	return nil
}

// limit is called by a write before it returns a value that stays in the store: a short command can
// ask for that many times. It is left out if other answers have taken up the room. What a write
// removes is always returned.
func (e *execution) limit() {
	if len(e.out) > e.answersMax {
		e.bytesMax = e.answersMax
	}
}

// lookup returns the item of a key, or nil.
func (e *execution) lookup(key string) *item {
	i, _ := e.keys.get(key)
	return e.alive(i)
}

// alive returns i, or nil if its time is over.
func (e *execution) alive(i *item) *item {
	if i == nil || i.expires != 0 && i.expires <= e.clock {
		return nil
	}
	if i.expires != 0 && i.expires <= e.now {
		e.undecided = true
	}
	return i
}

// choose returns a random number below n.
func (e *execution) choose(n int) int {
	if e.random == nil {
		e.random = rand.New(rand.NewPCG(e.seed, 0))
	}
	return e.random.IntN(n)
}

const wrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"

// A command that finds an error calls fail, and may go on: the answer is its first error, whatever
// it answers later, and what it stores with put, update or remove is ignored.

func (e *execution) fail(text string) {
	if e.err == "" {
		e.err = text
	}
}

func (e *execution) failed() bool { return e.err != "" }

// put stores a new value with its deadline in milliseconds, or 0.
func (e *execution) put(key string, value any, expires int64) {
	e.keep(key, &item{value: value, epoch: e.epoch}, expires)
}

// keep stores the value of an item, with another deadline or under another key.
func (e *execution) keep(key string, i *item, expires int64) {
	if !e.failed() {
		e.store.put(key, &item{value: i.value, expires: expires, epoch: i.epoch})
	}
}

func (e *execution) remove(key string) {
	if !e.failed() {
		e.store.remove(key)
	}
}

// update stores a changed value. Its deadline stays.
func (e *execution) update(key string, value any) {
	expires := int64(0)
	if i := e.lookup(key); i != nil {
		expires = i.expires
	}
	e.put(key, value, expires)
}

// text returns the value of a key that has a string.
func (e *execution) text(key string) (value string, found bool) {
	i := e.lookup(key)
	if i == nil {
		return "", false
	}
	if value, found = i.value.(string); !found {
		e.fail(wrongType)
	}
	return value, found
}

// collection is a pointer to a hash, set, sorted set or list.
type collection[T any] interface {
	*T
	Len() int
	clone() *T
}

// read returns the collection of a key, or an empty one.
func read[T any, P collection[T]](e *execution, key string) P {
	if i := e.lookup(key); i != nil {
		if value, ok := i.value.(P); ok {
			return value
		}
		e.fail(wrongType)
	}
	return new(T)
}

// change returns the collection of a key, or an empty one, to be changed and then passed to update.
// After an error it is always an empty one.
func change[T any, P collection[T]](e *execution, key string) P {
	value := read[T, P](e, key)
	if e.failed() {
		return new(T)
	}
	if i := e.lookup(key); i != nil && i.epoch != e.epoch {
		return value.clone()
	}
	return value
}
