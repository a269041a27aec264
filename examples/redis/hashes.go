package main

import "strings"

// hset serves HSET and HMSET.
func hset(e *execution) {
	e.needPairs(2)
	h, added := change[hash](e, e.args[1]), 0
	for i := 2; i+1 < len(e.args); i += 2 {
		if h.put(e.args[i], e.args[i+1]) {
			added++
		}
	}
	e.update(e.args[1], h)
	if e.args[0] == "hmset" {
		e.ok()
	} else {
		e.int(added)
	}
}

func hsetNX(e *execution) {
	h := change[hash](e, e.args[1])
	_, found := h.get(e.args[2])
	if !found {
		h.put(e.args[2], e.args[3])
		e.update(e.args[1], h)
	}
	e.bool(!found)
}

func hget(e *execution) { e.maybe(read[hash](e, e.args[1]).get(e.args[2])) }

func hmget(e *execution) {
	h := read[hash](e, e.args[1])
	e.array(len(e.args) - 2)
	for _, field := range e.args[2:] {
		e.maybe(h.get(field))
	}
}

// hgetAll serves HGETALL, HKEYS and HVALS.
func hgetAll(e *execution) {
	h := read[hash](e, e.args[1])
	if e.args[0] == "hgetall" {
		e.pairs(h.Len())
	} else {
		e.array(h.Len())
	}
	for entry := range h.entries.all {
		if e.args[0] != "hvals" {
			e.bulk(entry.key)
		}
		if e.args[0] != "hkeys" {
			e.bulk(entry.value)
		}
	}
}

func hdel(e *execution) { deleteFrom(e, change[hash](e, e.args[1])) }

// deleteFrom deletes fields from a hash, or members from a set.
func deleteFrom(e *execution, from interface{ delete(key string) bool }) {
	n := 0
	for _, key := range e.args[2:] {
		if from.delete(key) {
			n++
		}
	}
	if n > 0 {
		e.update(e.args[1], from)
	}
	e.int(n)
}

func hlen(e *execution) { e.int(read[hash](e, e.args[1]).Len()) }

func hexists(e *execution) {
	_, found := read[hash](e, e.args[1]).get(e.args[2])
	e.bool(found)
}

func hstrlen(e *execution) {
	value, _ := read[hash](e, e.args[1]).get(e.args[2])
	e.int(len(value))
}

func hincrBy(e *execution) {
	n := e.integer(3)
	h := change[hash](e, e.args[1])
	value, found := h.get(e.args[2])
	if !found {
		value = "0"
	}
	sum := e.sum(value, n, "ERR hash value is not an integer")
	e.hput(h, itoa(sum))
	e.int64(sum)
}

func hincrByFloat(e *execution) {
	if n, ok := parseFloat(e.args[3]); !ok {
		e.fail(notFloat)
	} else if n.IsInf() {
		e.fail("ERR value is NaN or Infinity")
	}
	h := change[hash](e, e.args[1])
	value, found := h.get(e.args[2])
	if !found {
		value = "0"
	}
	sum := e.floatSum(value, e.args[3], "ERR hash value is not a float")
	e.hput(h, sum)
	e.bulk(sum)
}

// hput sets the field that a command names, unless it has failed.
func (e *execution) hput(h *hash, value string) {
	if !e.failed() {
		h.put(e.args[2], value)
		e.update(e.args[1], h)
	}
}

func hrandField(e *execution) {
	count, values := int64(1), len(e.args) > 3
	if len(e.args) > 2 {
		count = e.sampleSize(2)
	}
	if len(e.args) > 4 || values && !strings.EqualFold(e.args[3], "withvalues") {
		e.fail(syntax)
	}
	h := read[hash](e, e.args[1])
	chosen := e.chooseSome(h.Len(), count)
	switch {
	case len(e.args) == 2 && len(chosen) == 0:
		e.null()
	case len(e.args) == 2:
	case values && !e.resp3:
		e.array(2 * len(chosen))
	default:
		e.array(len(chosen))
	}
	for _, i := range chosen {
		if values && e.resp3 {
			e.array(2)
		}
		e.bulk(h.entries.at(i).key)
		if values {
			e.bulk(h.entries.at(i).value)
		}
	}
}

func hscan(e *execution) {
	h := read[hash](e, e.args[1])
	s := e.scanner(2, h.Len())
	e.scanned(s, h.scan(s.cursor, s.count, func(field, value string) { s.add(field, value) }))
}
