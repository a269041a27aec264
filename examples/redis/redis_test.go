package main

import (
	"bufio"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	randomCommands = flag.Int("commands", 10000, "how many random commands TestLikeRedis compares")
	randomSeed     = flag.Uint64("seed", 0, "the seed of TestLikeRedis; 0 chooses one")
)

// startRedis starts a real redis-server, and returns its socket.
func startRedis(t testing.TB, options ...string) string {
	t.Helper()
	path, err := exec.LookPath("redis-check-rdb") // the same program as redis-server, in a package that starts no service
	if err != nil {
		t.Skip("no redis-server to compare with: install redis-tools")
	}
	socket := filepath.Join(t.TempDir(), "socket")
	server := exec.CommandContext(t.Context(), path)
	server.Args = []string{"redis-server", "--port", "0", "--unixsocket", socket, "--save", "", "--dir", t.TempDir(), "--databases", "1"}
	server.Args = append(server.Args, options...)
	out, err := server.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	said := ""
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if said += lines.Text() + "\n"; strings.Contains(lines.Text(), "ready to accept connections at") {
			t.Cleanup(func() {
				_ = server.Process.Kill()
				_ = server.Wait()
			})
			return socket
		}
	}
	t.Fatalf("redis-server ends: %v\n%s", server.Wait(), said)
	return ""
}

// templates are commands in which capital letters stand for random arguments; see word. One between
// bars is left out at times.
var templates = strings.Split(strings.TrimSpace(`
get K
set K V |O| |O| |O N|
set K V EX T
set K N
set K F
getdel K
getex K |O N|
getset K V
setex K T V
psetex K T V
setnx K V
append K V
strlen K
getrange K I I
substr K I I
setrange K I V
mget K K K
mset K V K V
msetnx K V K V
incr K
decr K
incrby K N
decrby K N
incrbyfloat K F
del K |K|
unlink K K
exists K K |K|
touch K K
type K
expire K T |X| |X|
pexpire K T000 |X|
expireat K A |X|
pexpireat K A000 |X| |X|
ttl K
pttl K
expiretime K
pexpiretime K
persist K
rename K K
renamenx K K
keys P
scan 0 count 1000 |match P| |type Y|
dbsize
randomkey
flushall |async|
flushdb |sync|
hset K V V |V V| |V V|
hset K V N
hset K V F
hmset K V V V V
hsetnx K V V
hget K V
hmget K V V
hgetall K
hkeys K
hvals K
hdel K V |V|
hlen K
hexists K V
hstrlen K V
hincrby K V N
hincrbyfloat K V F
hrandfield K |I| |withvalues|
hscan K 0 count 1000 |match P|
lpush K V |V| |V|
rpush K V |V| |V|
lpushx K V
rpushx K V V
lpop K |I|
rpop K |I|
lmove K K D D
rpoplpush K K
llen K
lindex K I
lrange K I I
lrange K 0 -1
lset K I V
ltrim K I I
lrem K I V
linsert K B V V
sadd K V |V| |V| |V|
srem K V |V|
sismember K V
smismember K V V
smembers K
scard K
sinter K K |K|
sunion K K |K|
sdiff K K |K|
sinterstore K K K
sunionstore K K K
sdiffstore K K K
smove K K V
spop K |I|
srandmember K |I|
sscan K 0 count 1000 |match P|
zadd K S V |S V| |S V|
zadd K |Z| |Z| |Z| S V
zadd K |Z| S V S V
zincrby K S V
zrem K V |V|
zcard K
zscore K V
zmscore K V V
zrank K V
zrevrank K V
zcount K R R
zrange K I I |withscores| |W|
zrange K I I limit I I
zrange K I I rev |withscores|
zrange K R R byscore |limit I I| |withscores| |W|
zrevrange K I I |withscores|
zrangebyscore K R R |withscores| |limit I I| |W|
zrevrangebyscore K R R |withscores| |limit I I|
zpopmin K |I|
zpopmax K |I|
zremrangebyrank K I I
zremrangebyscore K R R
zscan K 0 count 1000 |match P|
echo V
ping |V|
time
watch K |K|
unwatch
multi
multi
exec
exec
exec
discard
select I
hello H
auth V |V|
reset
client getname
client setname V
nonsense V
`), "\n")

// generator makes commands. The same seed makes the same ones.
type generator struct {
	*rand.Rand
	queued bool // the commands are probably part of a transaction
}

func (g *generator) one(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) word(kind byte) string {
	switch kind {
	case 'K': // few keys, which have all types in the course of time
		return g.one("a", "b", "c", "d", "e", "f")
	case 'V':
		return g.one("1", "2", "x", "y", "z", "", "hello", "10", "-5", "1.5", "a b\r\n", strings.Repeat("long", 30))
	case 'N':
		return g.one("0", "1", "-1", "7", "100", "007", "+1", "1.0", " 1", "-0", "9223372036854775807", "-9223372036854775808", "9223372036854775808", strconv.Itoa(g.IntN(1000)))
	case 'F':
		return g.one("0", "1.5", "-0.1", "3", "1e3", "2.5e-3", "0.1", "1e400", "nan", "inf", "x", ".5", "5.", "1e17", "123456789.123456789", "1e-30", "--1", "1e5000")
	case 'S':
		return g.one("0", "1", "1", "2", "2", "0.1", "-7.25", "1e400", "1e30", "12345678", "1e-7", "inf", "-inf", "nan", "x", "3.", "+5")
	case 'R':
		return g.one("-inf", "+inf", "inf", "0", "(0", "1", "(1", "2", "(2", "0.1", "1e400", "(x", "nan")
	case 'Z':
		return g.one("NX", "XX", "GT", "LT", "CH", "INCR", "incr", "ch")
	case 'W':
		return g.one("REV", "rev", "BYSCORE", "LIMIT", "junk")
	case 'I':
		return g.one("0", "1", "2", "3", "-1", "-2", "-3", "10", "-10", "100", "x")
	case 'T':
		return g.one("0", "-1", "x", "9223372036854775807", strconv.Itoa(100000+g.IntN(1<<30)), strconv.Itoa(100000+g.IntN(1<<30)))
	case 'A':
		return g.one("1", "x", strconv.Itoa(1<<32+g.IntN(1000)), strconv.Itoa(1<<32+g.IntN(1000)))
	case 'O':
		return g.one("NX", "XX", "GET", "KEEPTTL", "EX", "PXAT", "PERSIST", "ex", "get", "junk")
	case 'X':
		return g.one("NX", "XX", "GT", "LT", "gt", "junk")
	case 'P':
		return g.one("*", "?", "[a-c]", "[^a]", "h*o", "x", "\\*", "*l*g*", "appendonl?")
	case 'Y':
		return g.one("string", "list", "hash", "set", "zset", "junk")
	case 'D':
		return g.one("LEFT", "RIGHT", "left", "right", "junk")
	case 'B':
		return g.one("BEFORE", "after", "junk")
	case 'H':
		return g.one("2", "3", "3", "4", "x")
	}
	panic("BUG: no such word: " + string(kind))
}

var optional = regexp.MustCompile(`\|[^|]*\|`)

func (g *generator) command() []string {
	text := optional.ReplaceAllStringFunc(g.one(templates...), func(part string) string {
		return g.one("", strings.Trim(part, "|"))
	})
	args := strings.Fields(text)
	for i, arg := range args {
		if c := arg[0]; c >= 'A' && c <= 'Z' && (len(arg) == 1 || arg[1:] == "000") {
			args[i] = g.word(c) + arg[1:]
		}
	}
	switch g.IntN(100) {
	case 0:
		args = append(args, "x")
	case 1:
		if len(args) > 1 {
			args = args[:len(args)-1]
		}
	}
	return args
}

// commands returns a command with what keeps it comparable.
func (g *generator) commands() [][]string {
	args := g.command()
	switch {
	case g.queued && (args[0] == "hello" || args[0] == "client"):
		return nil // here they take effect before the others
	case args[0] == "spop" && len(args) > 1: // the servers choose other members, so the rest goes too
		return [][]string{args, {"del", args[1]}}
	case args[0] == "watch" && len(args) > 1: // a key that is missing then and at EXEC has not changed for us, whatever happened meanwhile
		return [][]string{{"setnx", args[1], "x"}, {"setnx", args[len(args)-1], "x"}, args}
	case args[0] == "multi":
		g.queued = true
	case args[0] == "exec" || len(args) == 1 && (args[0] == "discard" || args[0] == "reset"):
		g.queued = false
	}
	return [][]string{args}
}

// TestLikeRedis sends random commands to this program and to a real redis-server, and compares all
// answers.
func TestLikeRedis(t *testing.T) {
	redis := dial(t, "unix", startRedis(t))
	ours := dial(t, "tcp", start(t, 1, 0)[0].listen)
	seed := *randomSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	var transaction []string // names of the commands that are queued
	var before []string
	for n := 0; n < *randomCommands; {
		var pipeline [][]string
		for range 1 + g.IntN(g.IntN(30)+1) {
			pipeline = append(pipeline, g.commands()...)
		}
		redis.send(pipeline...)
		ours.send(pipeline...)
		for _, args := range pipeline {
			want, got := redis.read(), ours.read()
			names := []string{args[0]}
			if args[0] == "exec" {
				names = append(names, transaction...)
			}
			switch {
			case want == "+QUEUED":
				transaction = append(transaction, args[0])
			case slices.Contains([]string{"exec", "discard", "reset"}, args[0]):
				transaction = nil
			}
			before = append(before, fmt.Sprintf("%q: %.300v", args, want))
			if !alike(names, want, got) {
				t.Fatalf("command %d with -seed %d: %q answers\n%.2000v\nwant\n%.2000v\nafter\n%s",
					n, seed, args, got, want, strings.Join(before[max(0, len(before)-50):], "\n"))
			}
			n++
		}
	}
}

// alike reports whether two answers to a command agree: lists without an order, random choices and
// times may differ. For EXEC, the names of the queued commands follow.
func alike(names []string, want, got any) bool {
	a, isList := want.([]any)
	b, bothLists := got.([]any)
	if isList != bothLists || isList && (len(a) != len(b) || a[0] != b[0]) {
		return false
	}
	switch name := names[0]; {
	case name == "exec" && isList:
		for i := range a[1:] {
			if !alike(names[i+1:i+2], a[i+1], b[i+1]) {
				return false
			}
		}
		return true
	case slices.Contains([]string{"spop", "srandmember", "hrandfield", "randomkey", "time", "hello", "config"}, name):
		return isList || fmt.Sprint(want)[0] == fmt.Sprint(got)[0]
	case strings.HasSuffix(name, "ttl") || strings.HasSuffix(name, "expiretime") || name == "dbsize": // Redis counts expired keys for a while
		return near(fmt.Sprint(want), fmt.Sprint(got), name[0] == 'p')
	case strings.HasSuffix(name, "scan") && isList:
		return a[1] == b[1] && alike([]string{map[string]string{"scan": "keys", "sscan": "smembers", "hscan": "hgetall", "zscan": "hgetall"}[name]}, a[2], b[2])
	case isList && slices.Contains([]string{"keys", "hkeys", "hvals", "smembers", "sinter", "sunion", "sdiff"}, name):
		return sorted(a, 1) == sorted(b, 1)
	case name == "hgetall" && isList:
		return sorted(a, 2) == sorted(b, 2)
	}
	return fmt.Sprint(want) == fmt.Sprint(got)
}

// sorted returns the elements of a list in order, some of them at a time.
func sorted(list []any, each int) string {
	var all []string
	for part := range slices.Chunk(list[1:], each) {
		all = append(all, fmt.Sprint(part))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// near reports whether two times differ by less than a few seconds, or two numbers by a few.
func near(want, got string, milliseconds bool) bool {
	a, err1 := strconv.ParseFloat(want[1:], 64)
	b, err2 := strconv.ParseFloat(got[1:], 64)
	if err1 != nil || err2 != nil || a < 0 {
		return want == got
	}
	if milliseconds {
		a, b = a/1000, b/1000
	}
	return math.Abs(a-b) < 5
}
