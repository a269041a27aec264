package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/redcon"
)

// client is the state of one connection. Its goroutine owns it.
type client struct {
	*node
	id            int64
	name, address string
	resp3         bool
	unregister    func() bool // from the end of the node

	// A transaction, from MULTI on.
	queued  [][]string // nil outside
	broken  bool       // a command could not be queued
	watched []string   // keys with their versions, by WATCH
	held    int        // about how much memory the above take up, in bytes

	// What was read from the connection and is not answered yet.
	answers []answer
	asked   []inquiry // one for each group
}

// answer is the answer to one command: it is known, or consists of the answers of groups.
type answer struct {
	known  []byte
	parts  []part
	writes bool // only set if several groups have a part
}

type part struct{ group, position int }

// inquiry is what the commands of a pipeline ask of one group.
type inquiry struct {
	calls   [][]string
	size    int // number of answers: a transaction has one
	writes  bool
	answers [][]byte
}

// requestBytesMax is the size from which on the commands of a pipeline go into another request, so
// that large ones don't add up to more than the engine accepts.
const requestBytesMax = 1 << 20

// serve answers the commands of a pipeline.
func (c *client) serve(conn redcon.Conn, pipeline []redcon.Command) {
	c.processed.Add(int64(len(pipeline)))
	size := 0
	for _, cmd := range pipeline {
		if size += len(cmd.Raw); size > requestBytesMax {
			c.settle()
			size = len(cmd.Raw)
		}
		args := make([]string, len(cmd.Args))
		for i, arg := range cmd.Args {
			args[i] = string(arg)
		}
		name := strings.ToLower(args[0])
		if name == "post" || name == "host:" { // a browser on this machine sends what some web page told it
			c.answers = nil
			_ = conn.Close()
			return
		}
		c.take(name, args)
		if name == "quit" {
			c.finish(conn)
			_ = conn.Close()
			return
		}
	}
	c.finish(conn)
}

// take decides what to do with one command.
func (c *client) take(name string, args []string) {
	own, command := control[name], commands[name]
	switch {
	case name == "exec" && len(args) > 1:
		c.endTransaction()
		c.refuse("EXECABORT Transaction discarded because of: " + strings.TrimPrefix(wrongNumber(name), "ERR "))
	case own != nil && !accepts(own.arity, len(args)) || command != nil && !accepts(command.arity, len(args)):
		c.refuse(wrongNumber(name))
	case own == nil && command == nil:
		c.refuse(unknown(args))
	case own != nil && (own.always || c.queued == nil):
		if out := c.control(own, args); len(out) > 0 {
			c.answers = append(c.answers, answer{known: out})
		}
	case c.queued != nil && !c.hold(args):
		c.queued = [][]string{}
		c.refuse(tooMuchHeld)
	case c.queued != nil:
		args[0] = name
		c.queued = append(c.queued, args)
		c.say(func(out *reply) { out.status("QUEUED") })
	default:
		args[0] = name
		c.ask(command, args)
	}
}

const tooMuchHeld = "ERR the transaction is too large"

// hold reports whether a client may store that much until EXEC.
func (c *client) hold(args []string) bool {
	for _, arg := range args {
		c.held += len(arg) + 32
	}
	return c.held <= commandBytesMax
}

func unknown(args []string) string {
	begin := ""
	for _, arg := range args[1:] {
		if len(begin) < 128 {
			begin += "'" + arg[:min(len(arg), 128-len(begin))] + "' "
		}
	}
	return "ERR unknown command '" + shown(args[0]) + "', with args beginning with: " + begin
}

func (c *client) control(own *controls, args []string) []byte {
	out := &reply{resp3: c.resp3}
	own.run(c, out, args)
	return out.out
}

func (c *client) say(write func(*reply)) {
	out := &reply{resp3: c.resp3}
	write(out)
	c.answers = append(c.answers, answer{known: out.out})
}

// refuse answers with an error, which also spoils a transaction.
func (c *client) refuse(text string) {
	c.broken = c.queued != nil
	c.say(func(out *reply) { out.fail(text) })
}

const crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"

// ask asks the groups that have the command's keys.
func (c *client) ask(command *command, args []string) {
	keys := command.keys(args)
	spreads := command.flags&spreads != 0
	writes := command.flags&writes != 0
	switch group, same := c.groupOf(keysAt(args, keys)); {
	case len(keys) == 0 && spreads:
		var parts []part
		for group := range c.groups {
			parts = append(parts, c.call(group, writes, args))
		}
		c.answers = append(c.answers, answer{parts: parts, writes: writes})
	case len(keys) == 0 && args[0] == "scan":
		c.scan(args)
	case len(keys) == 0: // it needs no state
		e := &execution{reply: reply{resp3: c.resp3}, now: time.Now().UnixMilli(), answersMax: readAnswersMax}
		_ = e.one(args) // which fails only for unknown commands
		c.answers = append(c.answers, answer{known: e.out})
	case same:
		c.answers = append(c.answers, answer{parts: []part{c.call(group, writes, args)}})
	case spreads && (len(args)-1)%command.step == 0:
		var parts []part
		for _, i := range keys {
			group, _ := c.groupOf(args[i : i+1])
			parts = append(parts, c.call(group, writes, append([]string{args[0]}, args[i:i+command.step]...)))
		}
		c.answers = append(c.answers, answer{parts: parts, writes: writes})
	case spreads:
		c.refuse(wrongNumber(args[0]))
	default:
		c.refuse(crossSlot)
	}
}

func keysAt(args []string, positions []int) (keys []string) {
	for _, i := range positions {
		keys = append(keys, args[i])
	}
	return keys
}

// groupOf returns the group of some keys, and whether they have the same slot. Different slots are
// refused even if one group happens to have both: a program would notice only later that it depends
// on that.
func (c *client) groupOf(keys []string) (group int, same bool) {
	if len(c.groups) == 1 {
		return 0, true
	}
	for i, key := range keys {
		slot := slotOf(key)
		if i > 0 && slot != slotOf(keys[0]) {
			return 0, false
		}
		group = slot * len(c.groups) / slots
	}
	return group, true
}

// call adds a call to what is asked of a group.
func (c *client) call(group int, writes bool, calls ...[]string) part {
	asked := &c.asked[group]
	asked.calls = append(asked.calls, calls...)
	asked.writes = asked.writes || writes
	asked.size++
	return part{group, asked.size - 1}
}

// scan asks the group in the cursor.
func (c *client) scan(args []string) {
	cursor, err := strconv.ParseUint(args[1], 10, 64)
	group := int(cursor >> cursorBits)
	if err != nil || group >= len(c.groups) {
		c.refuse("ERR invalid cursor")
		return
	}
	c.answers = append(c.answers, answer{parts: []part{c.call(group, false, args)}})
}

// finish sends the answers, in the order of the commands.
func (c *client) finish(conn redcon.Conn) {
	c.settle()
	for _, a := range c.answers {
		conn.WriteRaw(a.known)
	}
	c.answers = c.answers[:0]
}

// settle gets the answers of the groups to the commands so far. It asks all of them at the same
// time.
func (c *client) settle() {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	var asking sync.WaitGroup
	var here func() // one is asked on this goroutine
	for i := range c.asked {
		if len(c.asked[i].calls) == 0 {
			continue
		}
		if here != nil {
			// Goroutine: runs the commands for one group; awaited below.
			asking.Go(here)
		}
		here = func() { c.asked[i].do(ctx, c.groups[i], c.resp3) }
	}
	if here != nil {
		here()
	}
	asking.Wait()

	for i, a := range c.answers {
		if a.known == nil {
			var parts [][]byte
			for _, p := range a.parts {
				parts = append(parts, c.asked[p.group].answers[p.position])
			}
			c.answers[i].known = join(parts, a.writes)
		}
	}
	clear(c.asked)
}

func (q *inquiry) do(ctx context.Context, g *group, resp3 bool) {
	data, err := g.do(ctx, newRequest(resp3, q.calls), q.writes)
	if err == nil {
		q.answers = splitAnswers(data)
		return
	}
	out := new(reply)
	out.fail(errorText(err))
	for range q.size {
		q.answers = append(q.answers, out.out)
	}
}

const tryAgain = "TRYAGAIN " // begins the errors after which nothing has changed

// join returns the answer to a command whose parts were executed by several groups, by its kind:
// numbers are added, lists joined.
func join(parts [][]byte, writes bool) []byte {
	first := parts[0]
	if len(parts) == 1 {
		return first
	}
	unchanged := func(p []byte) bool { return bytes.HasPrefix(p, []byte("-"+tryAgain)) }
	for _, p := range parts {
		switch {
		case p[0] != '-':
		case writes && unchanged(p) && slices.ContainsFunc(parts, func(other []byte) bool { return !unchanged(other) }):
			cause := strings.TrimSpace(string(p[len("-"+tryAgain):]))
			return redcon.AppendError(nil, "UNKNOWN only a part of the command may have taken effect: "+cause)
		default:
			return p
		}
	}
	switch first[0] {
	case ':':
		sum := int64(0)
		for _, p := range parts {
			n, _ := strconv.ParseInt(string(p[1:len(p)-2]), 10, 64)
			sum += n
		}
		return redcon.AppendInt(nil, sum)
	case '*':
		size, elements := 0, []byte(nil)
		for _, p := range parts {
			header, rest, _ := bytes.Cut(p, []byte("\r\n"))
			n, _ := strconv.Atoi(string(header[1:]))
			size, elements = size+n, append(elements, rest...)
		}
		return append(redcon.AppendArray(nil, size), elements...)
	case '$', '_': // RANDOMKEY: any that is not null
		for _, i := range rand.Perm(len(parts)) {
			if p := parts[i]; p[0] == '$' && p[1] != '-' {
				return p
			}
		}
	}
	return first
}
