package main

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/tidwall/btree"
)

// sortedSet is a set whose members have scores, and are ordered by these, then by name.
type sortedSet struct {
	table[float64]
	order *btree.BTreeG[scored] // nil until something is put
}

type scored struct {
	score  float64
	member string
}

func (z *sortedSet) put(member string, score float64) {
	if z.order == nil {
		z.order = btree.NewBTreeGOptions(func(a, b scored) bool {
			return cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.member, b.member)) < 0
		}, btree.Options{NoLocks: true})
	}
	if old, found := z.get(member); found {
		z.order.Delete(scored{old, member})
	}
	z.table.put(member, score)
	z.order.Set(scored{score, member})
}

func (z *sortedSet) delete(member string) bool {
	score, found := z.get(member)
	if found {
		z.order.Delete(scored{score, member})
		z.table.delete(member)
	}
	return found
}

func (z *sortedSet) clone() *sortedSet {
	c := &sortedSet{table: *z.table.clone()}
	if z.order != nil {
		c.order = z.order.Copy()
	}
	return c
}

func (z *sortedSet) at(rank int) scored {
	s, _ := z.order.GetAt(rank)
	return s
}

// rank returns how many members come before the first one for which after is true.
func (z *sortedSet) rank(after func(scored) bool) int {
	return sort.Search(z.Len(), func(i int) bool { return after(z.at(i)) })
}

// parseScore reads a score, which may be infinite.
func parseScore(text string) (float64, bool) {
	n, err := strconv.ParseFloat(text, 64)
	if n == 0 {
		n = 0 // not -0
	}
	return n, err == nil && !math.IsNaN(n) && !strings.Contains(text, "_")
}

func (e *execution) score(i int) float64 {
	n, ok := parseScore(e.args[i])
	if !ok {
		e.fail(notFloat)
	}
	return n
}

// scoreText has as many digits as Redis 7.0 prints.
func scoreText(score float64) string {
	if math.IsInf(score, 0) {
		return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(score, 'g', 17, 64), "+"))
	}
	return strconv.FormatFloat(score, 'g', 17, 64)
}

func (r *reply) double(score float64) {
	if r.resp3 {
		r.out = append(append(append(r.out, ','), scoreText(score)...), '\r', '\n')
	} else {
		r.bulk(scoreText(score))
	}
}

func (r *reply) maybeDouble(score float64, found bool) {
	if found {
		r.double(score)
	} else {
		r.null()
	}
}

// zadd serves ZADD and ZINCRBY.
func zadd(e *execution) {
	options, first := map[string]bool{"INCR": e.args[0] == "zincrby"}, 2
	for ; e.args[0] == "zadd" && first < len(e.args); first++ {
		name := strings.ToUpper(e.args[first])
		if !slices.Contains([]string{"NX", "XX", "GT", "LT", "CH", "INCR"}, name) {
			break
		}
		options[name] = true
	}
	nx, xx, gt, lt, increment := options["NX"], options["XX"], options["GT"], options["LT"], options["INCR"]
	pairs := e.args[first:]
	switch {
	case len(pairs) == 0 || len(pairs)%2 != 0:
		e.fail(syntax)
		return
	case nx && xx:
		e.fail("ERR XX and NX options at the same time are not compatible")
	case gt && nx || lt && nx || gt && lt:
		e.fail("ERR GT, LT, and/or NX options at the same time are not compatible")
	case increment && len(pairs) > 2:
		e.fail("ERR INCR option supports a single increment-element pair")
	}
	scores := make([]float64, len(pairs)/2)
	for i := range scores {
		scores[i] = e.score(first + 2*i)
	}
	z := change[sortedSet](e, e.args[1])
	added, updated, ignored := 0, 0, 0
	for i, score := range scores {
		old, found := z.get(pairs[2*i+1])
		if found && increment {
			score += old
		}
		switch {
		case math.IsNaN(score):
			e.fail("ERR resulting score is not a number (NaN)")
			return
		case found && (nx || gt && score <= old || lt && score >= old), !found && xx:
			ignored++
			continue
		case !found:
			added++
		case score != old:
			updated++
		default:
			continue
		}
		z.put(pairs[2*i+1], score)
	}
	if added+updated > 0 {
		e.update(e.args[1], z)
	}
	switch {
	case increment:
		score, _ := z.get(pairs[1])
		e.maybeDouble(score, ignored == 0)
	case options["CH"]:
		e.int(added + updated)
	default:
		e.int(added)
	}
}

func zrem(e *execution) { deleteFrom(e, change[sortedSet](e, e.args[1])) }

func zcard(e *execution) { e.int(read[sortedSet](e, e.args[1]).Len()) }

func zscore(e *execution) { e.maybeDouble(read[sortedSet](e, e.args[1]).get(e.args[2])) }

func zmscore(e *execution) {
	z := read[sortedSet](e, e.args[1])
	e.array(len(e.args) - 2)
	for _, member := range e.args[2:] {
		e.maybeDouble(z.get(member))
	}
}

// zrank serves ZRANK and ZREVRANK.
func zrank(e *execution) {
	z := read[sortedSet](e, e.args[1])
	score, found := z.get(e.args[2])
	if !found {
		e.null()
		return
	}
	rank := z.rank(func(s scored) bool { return s.score > score || s.score == score && s.member >= e.args[2] })
	if e.args[0] == "zrevrank" {
		rank = z.Len() - 1 - rank
	}
	e.int(rank)
}

// bound reads a limit for scores, like 1.5 or, without 1.5 itself, (1.5.
func (e *execution) bound(text string) (score float64, exclusive bool) {
	text, exclusive = strings.CutPrefix(text, "(")
	score, err := strconv.ParseFloat(text, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) || math.IsNaN(score) || strings.Contains(text, "_") {
		e.fail("ERR min or max is not a float")
	}
	return score, exclusive
}

// between returns a function that finds the ranks of the members with scores between two arguments.
func (e *execution) between(least, most string) func(*sortedSet) (from, to int) {
	low, above := e.bound(least)
	high, below := e.bound(most)
	return func(z *sortedSet) (from, to int) {
		from = z.rank(func(s scored) bool { return s.score > low || s.score == low && !above })
		to = z.rank(func(s scored) bool { return s.score > high || s.score == high && below })
		return from, max(from, to)
	}
}

func zcount(e *execution) {
	from, to := e.between(e.args[2], e.args[3])(read[sortedSet](e, e.args[1]))
	e.int(to - from)
}

// zrange serves ZRANGE, ZREVRANGE, ZRANGEBYSCORE and ZREVRANGEBYSCORE.
func zrange(e *execution) {
	reverse, byScore, scores := strings.HasPrefix(e.args[0], "zrev"), strings.HasSuffix(e.args[0], "byscore"), false
	offset, limit, limited := int64(0), int64(-1), false
	for i := 4; i < len(e.args); i++ {
		switch option := strings.ToUpper(e.args[i]); {
		case option == "WITHSCORES":
			scores = true
		case option == "LIMIT" && i+2 < len(e.args):
			offset, limit, limited = e.integer(i+1), e.integer(i+2), true
			i += 2
		case option == "REV" && e.args[0] == "zrange" && !reverse:
			reverse = true
		case option == "BYSCORE" && e.args[0] == "zrange" && !byScore:
			byScore = true
		default:
			e.fail(syntax)
		}
	}
	if limited && !byScore && limit != -1 {
		e.fail("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	}
	var find func(z *sortedSet) (from, to int)
	switch {
	case !byScore:
		begin, last := e.integer(2), e.integer(3)
		find = func(z *sortedSet) (from, to int) { return span(begin, last, z.Len()) }
		offset, limit = 0, -1
	case reverse:
		find = e.between(e.args[3], e.args[2])
	default:
		find = e.between(e.args[2], e.args[3])
	}
	z := read[sortedSet](e, e.args[1])
	from, to := find(z)
	if reverse && byScore { // as positions from the end, like those of the other ranges
		from, to = z.Len()-to, z.Len()-from
	}
	if offset < 0 || offset > int64(to-from) {
		offset = int64(to - from)
	}
	from += int(offset)
	if limit >= 0 {
		to = from + int(min(limit, int64(to-from)))
	}
	e.ranked(z, from, to, reverse, scores, e.resp3)
}

// ranked answers with the members from one position to another, which count from the end if reverse
// is set. Pairs with scores are lists of their own if nested is set.
func (e *execution) ranked(z *sortedSet, from, to int, reverse, scores, nested bool) {
	if scores && !nested {
		e.array(2 * (to - from))
	} else {
		e.array(to - from)
	}
	for i := from; i < to; i++ {
		s := scored{}
		if reverse {
			s = z.at(z.Len() - 1 - i)
		} else {
			s = z.at(i)
		}
		if scores && nested {
			e.array(2)
		}
		e.bulk(s.member)
		if scores {
			e.double(s.score)
		}
	}
}

// zpop serves ZPOPMIN and ZPOPMAX.
func zpop(e *execution) {
	n, several := 1, len(e.args) > 2
	if len(e.args) > 3 {
		e.fail(syntax)
	} else if several {
		n = e.count(2)
	}
	z, most := change[sortedSet](e, e.args[1]), e.args[0] == "zpopmax"
	n = min(n, z.Len())
	e.ranked(z, 0, n, most, true, several && e.resp3)
	if most {
		e.cut(z, z.Len()-n, z.Len())
	} else {
		e.cut(z, 0, n)
	}
}

// cut removes the members from one rank to another.
func (e *execution) cut(z *sortedSet, from, to int) {
	for range to - from {
		z.delete(z.at(from).member)
	}
	if to > from {
		e.update(e.args[1], z)
	}
}

// zremRange serves ZREMRANGEBYRANK and ZREMRANGEBYSCORE.
func zremRange(e *execution) {
	var from, to int
	if e.args[0] == "zremrangebyscore" {
		find := e.between(e.args[2], e.args[3])
		from, to = find(read[sortedSet](e, e.args[1]))
	} else {
		begin, last := e.integer(2), e.integer(3)
		from, to = span(begin, last, read[sortedSet](e, e.args[1]).Len())
	}
	if z := change[sortedSet](e, e.args[1]); !e.failed() {
		e.cut(z, from, to)
	}
	e.int(to - from)
}

func zscan(e *execution) {
	z := read[sortedSet](e, e.args[1])
	s := e.scanner(2, z.Len())
	e.scanned(s, z.scan(s.cursor, s.count, func(member string, score float64) { s.add(member, scoreText(score)) }))
}
