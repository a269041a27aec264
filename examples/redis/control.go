package main

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"
)

// controls are the commands about the connection and the node. They don't need the groups, except
// for transactions.
type controls struct {
	run    func(c *client, out *reply, args []string)
	arity  int
	always bool // also while a transaction is queued
}

// control is filled by init because COMMAND lists the commands.
var control map[string]*controls

func init() {
	control = map[string]*controls{
		"multi":   {multi, 1, true},
		"exec":    {commit, 1, true},
		"discard": {discard, 1, true},
		"watch":   {watchKeys, -2, true},
		"unwatch": {unwatch, 1, false},
		"quit":    {func(_ *client, out *reply, _ []string) { out.ok() }, -1, true},
		"reset":   {reset, 1, true},
		"hello":   {hello, -1, false},
		"auth":    {auth, -2, false},
		"select":  {selectDB, 2, false},
		"client":  {clientCommand, -2, false},
		"config":  {config, -2, false},
		"command": {listCommands, -1, false},
		"cluster": {cluster, -2, false},
		"info":    {info, -1, false},
	}
}

// version is the one of Redis whose commands and errors this program follows.
const redisVersion = "7.0.15"

func reset(c *client, out *reply, _ []string) {
	c.settle()
	c.endTransaction()
	c.name, c.resp3 = "", false
	out.status("RESET")
}

func hello(c *client, out *reply, args []string) {
	resp3, name := c.resp3, c.name
	if len(args) > 1 {
		switch n, ok := parseInt(args[1]); {
		case !ok:
			out.fail("ERR Protocol version is not an integer or out of range")
			return
		case n != 2 && n != 3:
			out.fail("NOPROTO unsupported protocol version")
			return
		default:
			resp3 = n == 3
		}
	}
	for i := 2; i < len(args); i++ {
		switch option := strings.ToLower(args[i]); {
		case option == "auth" && i+2 < len(args):
			if args[i+1] != "default" {
				out.fail(wrongPassword)
				return
			}
			i += 2
		case option == "setname" && i+1 < len(args):
			i++
			name = args[i]
		default:
			out.fail("ERR Syntax error in HELLO option '" + shown(args[i]) + "'")
			return
		}
	}
	if !validName(name) {
		out.fail(invalidName)
		return
	}
	c.settle() // earlier commands of the pipeline are answered in the old version
	c.resp3, c.name = resp3, name
	out.resp3 = resp3
	protocol := 2
	if resp3 {
		protocol = 3
	}
	out.pairs(7)
	out.strings("server", "redis", "version", redisVersion, "proto")
	out.int(protocol)
	out.strings("id")
	out.int64(c.id)
	out.strings("mode", "standalone", "role", "master", "modules")
	out.array(0)
}

const (
	wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."
	invalidName   = "ERR Client names cannot contain spaces, newlines or special characters."
)

// auth answers as a Redis without passwords.
func auth(_ *client, out *reply, args []string) {
	switch {
	case len(args) > 3:
		out.fail(syntax)
	case len(args) == 2:
		out.fail("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	case args[1] != "default":
		out.fail(wrongPassword)
	default:
		out.ok()
	}
}

func selectDB(c *client, out *reply, args []string) {
	switch n, ok := parseInt(args[1]); {
	case !ok:
		out.fail(notInteger)
	case n != 0:
		out.fail("ERR DB index is out of range")
	default:
		out.ok()
	}
}

func validName(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' })
}

// ofClient has the number of arguments of each subcommand of CLIENT.
var ofClient = map[string]int{"id": 2, "getname": 2, "setname": 3, "info": 2, "setinfo": 4, "no-evict": 3, "no-touch": 3}

func clientCommand(c *client, out *reply, args []string) {
	name := strings.ToLower(args[1])
	if ofClient[name] != len(args) {
		out.fail(wrongSubcommand(args, ofClient[name] > 0))
		return
	}
	switch name {
	case "id":
		out.int64(c.id)
	case "getname":
		out.maybe(c.name, c.name != "")
	case "setname":
		if !validName(args[2]) {
			out.fail(invalidName)
			return
		}
		c.name = args[2]
		out.ok()
	case "info":
		out.bulk(fmt.Sprintf("id=%d addr=%s name=%s db=0\n", c.id, c.address, c.name))
	default:
		out.ok() // it is about statistics or eviction, which this program doesn't have
	}
}

func wrongSubcommand(args []string, exists bool) string {
	if exists {
		return wrongNumber(args[0] + "|" + strings.ToLower(args[1]))
	}
	return "ERR unknown subcommand '" + shown(args[1]) + "'. Try " + strings.ToUpper(args[0]) + " HELP."
}

func (n *node) port() string {
	_, port, _ := net.SplitHostPort(n.listener.Addr().String())
	return port
}

// config answers with the settings that clients look for.
func config(c *client, out *reply, args []string) {
	if !strings.EqualFold(args[1], "get") {
		out.fail("ERR CONFIG has only GET here: the settings are flags of the program")
		return
	}
	if len(args) < 3 {
		out.fail(wrongSubcommand(args, true))
		return
	}
	settings := [][2]string{
		{"appendfsync", "always"}, {"appendonly", "yes"}, {"databases", "1"}, {"maxclients", strconv.Itoa(clientsMax)}, {"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"}, {"port", c.port()}, {"proto-max-bulk-len", strconv.Itoa(valueBytesMax)}, {"save", ""}, {"timeout", "0"},
	}
	var found []string
	for _, s := range settings {
		if slices.ContainsFunc(args[2:], func(pattern string) bool { return matches(strings.ToLower(pattern), s[0]) }) {
			found = append(found, s[:]...)
		}
	}
	out.pairs(len(found) / 2)
	out.strings(found...)
}

// listCommands serves COMMAND, COMMAND COUNT, COMMAND DOCS and COMMAND INFO.
func listCommands(_ *client, out *reply, args []string) {
	all := map[string]*command{}
	for name, own := range control {
		all[name] = &command{arity: own.arity}
	}
	for name, command := range commands {
		all[name] = command
	}
	names := args[min(len(args), 2):]
	if len(names) == 0 {
		for name := range all {
			names = append(names, name)
		}
	}
	sub := "info"
	if len(args) > 1 {
		sub = strings.ToLower(args[1])
	}
	switch sub {
	case "count":
		out.int(len(all))
	case "info":
		out.array(len(names))
		for _, name := range names {
			describe(out, strings.ToLower(name), all[strings.ToLower(name)])
		}
	case "docs":
		names = slices.DeleteFunc(names, func(name string) bool { return all[strings.ToLower(name)] == nil })
		out.pairs(len(names))
		for _, name := range names {
			name = strings.ToLower(name)
			out.bulk(name)
			out.pairs(1)
			out.strings("summary", "see https://redis.io/commands/"+name)
		}
	default:
		out.fail(wrongSubcommand(args, false))
	}
}

func describe(out *reply, name string, c *command) {
	if c == nil {
		out.nullArray()
		return
	}
	flag, category := "readonly", "@read"
	if c.flags&writes != 0 {
		flag, category = "write", "@write"
	}
	out.array(10)
	out.bulk(name)
	out.int(c.arity)
	out.set(1)
	out.status(flag)
	out.int(c.first)
	out.int(c.last)
	out.int(c.step)
	out.set(1)
	out.status(category)
	for range 3 { // tips, specifications of keys and subcommands, which client libraries read, too
		out.set(0)
	}
}

func cluster(c *client, out *reply, args []string) {
	if strings.EqualFold(args[1], "keyslot") && len(args) == 3 {
		out.int(slotOf(args[2]))
		return
	}
	out.fail("ERR This instance has cluster support disabled")
}

// info describes this node. It asks no other one, so it also works without a leader.
func info(c *client, out *reply, args []string) {
	wanted := func(section string) bool {
		for _, arg := range args[1:] {
			if arg = strings.ToLower(arg); arg == section || arg == "all" || arg == "default" || arg == "everything" {
				return true
			}
		}
		return len(args) == 1
	}
	var text strings.Builder
	section := func(name string, lines ...string) {
		if wanted(strings.ToLower(name)) {
			fmt.Fprintf(&text, "# %s\r\n%s\r\n\r\n", name, strings.Join(lines, "\r\n"))
		}
	}
	uptime := int(time.Since(c.started).Seconds())
	section("Server", "redis_version:"+redisVersion, "redis_mode:standalone", "os:"+runtime.GOOS, fmt.Sprint("process_id:", os.Getpid()),
		"tcp_port:"+c.port(), fmt.Sprint("uptime_in_seconds:", uptime), fmt.Sprint("uptime_in_days:", uptime/86400))
	section("Clients", fmt.Sprint("connected_clients:", c.connected.Load()), fmt.Sprint("maxclients:", clientsMax), "blocked_clients:0")
	var memory runtime.MemStats
	if wanted("memory") {
		runtime.ReadMemStats(&memory)
	}
	section("Memory", fmt.Sprint("used_memory:", memory.HeapAlloc), "maxmemory:0", "maxmemory_policy:noeviction")
	section("Persistence", "loading:0", "aof_enabled:1", "aof_last_write_status:ok")
	section("Stats", fmt.Sprint("total_connections_received:", c.last.Load()), fmt.Sprint("total_commands_processed:", c.processed.Load()))
	section("Replication", "role:master", "connected_slaves:0")
	keys, expires := 0, 0
	groups := []string{fmt.Sprint("node_id:", c.host.NodeID())}
	for i, g := range c.groups {
		k, e := g.store.size()
		keys, expires = keys+k, expires+e
		m := g.raft.Metrics()
		groups = append(groups, fmt.Sprintf("group%d:keys=%d,role=%v,leader=%d,term=%d,applied=%d", i+1, k, m.Role, m.Leader, m.Vote.Leader.Term, m.Applied))
	}
	section("Raft", groups...)
	var databases []string
	if keys > 0 {
		databases = []string{fmt.Sprintf("db0:keys=%d,expires=%d,avg_ttl=0", keys, expires)}
	}
	section("Keyspace", databases...)
	out.out = redcon.AppendBulkString(out.out, text.String())
}
