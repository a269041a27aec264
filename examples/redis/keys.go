package main

import (
	"path"
	"strconv"
	"strings"
	"unicode/utf8"
)

func del(e *execution) {
	n := 0
	for _, key := range e.args[1:] {
		if e.lookup(key) != nil {
			e.remove(key)
			n++
		}
	}
	e.int(n)
}

func exists(e *execution) {
	n := 0
	for _, key := range e.args[1:] {
		if e.lookup(key) != nil {
			n++
		}
	}
	e.int(n)
}

func typeOf(i *item) string {
	if i == nil {
		return "none"
	}
	switch i.value.(type) {
	case *hash:
		return "hash"
	case *set:
		return "set"
	case *list:
		return "list"
	case *sortedSet:
		return "zset"
	}
	return "string"
}

func typeName(e *execution) { e.status(typeOf(e.lookup(e.args[1]))) }

// expire serves EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
func expire(e *execution) {
	set := map[string]bool{}
	for _, option := range e.args[3:] {
		name := strings.ToUpper(option)
		if set[name] = true; !strings.Contains(" NX XX GT LT ", " "+name+" ") {
			e.fail("ERR Unsupported option " + shown(option))
		}
	}
	if set["NX"] && len(set) > 1 {
		e.fail("ERR NX and XX, GT or LT options at the same time are not compatible")
	}
	if set["GT"] && set["LT"] {
		e.fail("ERR GT and LT options at the same time are not compatible")
	}
	at, ok := e.after(e.integer(2), e.args[0][0] == 'e', !strings.HasSuffix(e.args[0], "at"))
	if !ok {
		e.fail("ERR invalid expire time in '" + e.args[0] + "' command")
	}
	i := e.lookup(e.args[1])
	possible := i != nil && !(set["NX"] && i.expires != 0 || set["XX"] && i.expires == 0 ||
		set["GT"] && (i.expires == 0 || at <= i.expires) || set["LT"] && i.expires != 0 && at >= i.expires)
	if possible {
		e.keep(e.args[1], i, max(at, 1)) // 0 would mean never
	}
	e.bool(possible)
}

// ttl serves TTL, PTTL, EXPIRETIME and PEXPIRETIME.
func ttl(e *execution) {
	i := e.lookup(e.args[1])
	if i == nil {
		e.int(-2)
		return
	}
	if i.expires == 0 {
		e.int(-1)
		return
	}
	n := i.expires
	if strings.HasSuffix(e.args[0], "ttl") {
		n = max(0, n-e.now)
	}
	if e.args[0][0] != 'p' {
		n = n/1000 + (n%1000+500)/1000 // rounded, without overflow
	}
	e.int64(n)
}

func persist(e *execution) {
	i := e.lookup(e.args[1])
	expires := i != nil && i.expires != 0
	if expires {
		e.keep(e.args[1], i, 0)
	}
	e.bool(expires)
}

// rename serves RENAME and RENAMENX.
func rename(e *execution) {
	from, to := e.args[1], e.args[2]
	i, free := e.lookup(from), e.lookup(to) == nil
	if i == nil {
		e.fail("ERR no such key")
		return
	}
	if from != to && (free || e.args[0] == "rename") {
		e.remove(from)
		e.keep(to, i, i.expires)
	}
	if e.args[0] == "rename" {
		e.ok()
	} else {
		e.bool(free)
	}
}

func dbSize(e *execution) { e.int(e.keys.Len()) }

// flush serves FLUSHALL and FLUSHDB.
func flush(e *execution) {
	if len(e.args) > 2 || len(e.args) == 2 && !strings.EqualFold(e.args[1], "async") && !strings.EqualFold(e.args[1], "sync") {
		e.fail(syntax)
		return
	}
	e.clear()
	e.ok()
}

func randomKey(e *execution) {
	for range min(100, e.keys.Len()) { // several tries, since expired keys may remain for a while
		if entry := e.keys.entries.at(e.choose(e.keys.Len())); e.alive(entry.value) != nil {
			e.bulk(entry.key)
			return
		}
	}
	e.null()
}

// matches reports whether text matches a pattern like h?llo, h*llo or h[ae]llo.
func matches(pattern, text string) bool {
	if pattern == "*" {
		return true
	}
	if strings.Contains(text, "/") { // which is a separator for path.Match
		pattern, text = strings.ReplaceAll(pattern, "/", "\x00"), strings.ReplaceAll(text, "/", "\x00")
	}
	ok, err := path.Match(runePerByte(pattern), runePerByte(text))
	return ok && err == nil
}

// runePerByte makes a character of each byte. Redis matches bytes, whereas path.Match decodes
// UTF-8.
func runePerByte(s string) string {
	if !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return s
	}
	runes := make([]rune, len(s))
	for i := range runes {
		runes[i] = rune(s[i])
	}
	return string(runes)
}

func keysLike(e *execution) {
	var all []string
	for entry := range e.keys.entries.all {
		if matches(e.args[1], entry.key) && e.alive(entry.value) != nil {
			all = append(all, entry.key)
		}
	}
	e.bulks(all)
}

// scanner has the arguments of SCAN, HSCAN or SSCAN, and the answer.
type scanner struct {
	cursor        uint64
	count         int
	pattern, kind string
	found         []string
}

// scanner reads them from argument i on, which is the cursor. They don't matter if there is nothing
// to scan.
func (e *execution) scanner(i, size int) *scanner {
	s := &scanner{count: 10, pattern: "*"}
	var err error
	if s.cursor, err = strconv.ParseUint(e.args[i], 10, 64); err != nil {
		e.fail("ERR invalid cursor")
	}
	for i++; i < len(e.args) && size > 0; i += 2 {
		name := strings.ToUpper(e.args[i])
		switch {
		case i+1 == len(e.args):
			e.fail(syntax)
		case name == "MATCH":
			s.pattern = e.args[i+1]
		case name == "TYPE" && e.args[0] == "scan":
			s.kind = strings.ToLower(e.args[i+1])
		case name == "COUNT":
			n := e.integer(i + 1)
			if s.count = int(min(n, 1<<30)); n < 1 {
				e.fail(syntax)
			}
		default:
			e.fail(syntax)
		}
	}
	return s
}

// add adds what was found if its name matches.
func (s *scanner) add(name string, value ...string) {
	if matches(s.pattern, name) {
		s.found = append(append(s.found, name), value...)
	}
}

func (e *execution) scanned(s *scanner, next uint64) {
	e.array(2)
	e.bulk(strconv.FormatUint(next, 10))
	e.bulks(s.found)
}

// cursorBits is the size of the position in the cursor of SCAN. The higher bits are the number of
// the group.
const cursorBits = 40

func scan(e *execution) {
	s := e.scanner(1, 1)
	next := e.keys.scan(s.cursor&(1<<cursorBits-1), s.count, func(key string, i *item) {
		if e.alive(i) != nil && (s.kind == "" || s.kind == typeOf(i)) {
			s.add(key)
		}
	})
	group := uint64(e.group)
	if next == 0 {
		group = (group + 1) % uint64(e.groups)
	}
	e.scanned(s, group<<cursorBits|next)
}
