package main

// table is a map whose entries also have positions. All nodes have them in the same order, since
// that depends only on what was put and deleted. So they return the fields of a hash in the same
// order, and choose the same member of a set.
type table[V any] struct {
	places  map[string]int // in entries
	entries paged[entry[V]]
}

type entry[V any] struct {
	key   string
	value V
}

// Len returns the number of entries.
func (t *table[V]) Len() int { return t.entries.length }

func (t *table[V]) get(key string) (value V, found bool) {
	i, found := t.places[key]
	if found {
		value = t.entries.at(i).value
	}
	return value, found
}

func (t *table[V]) has(key string) bool {
	_, found := t.places[key]
	return found
}

// put sets a value, and reports whether the key is new.
func (t *table[V]) put(key string, value V) bool {
	if i, found := t.places[key]; found {
		t.entries.set(i, entry[V]{t.entries.at(i).key, value}) // the string that places holds too
		return false
	}
	if t.places == nil {
		t.places = map[string]int{}
	}
	t.places[key] = t.entries.length
	t.entries.push(entry[V]{key, value})
	return true
}

// delete moves the last entry into the gap.
func (t *table[V]) delete(key string) bool {
	i, found := t.places[key]
	if !found {
		return false
	}
	last := t.entries.at(t.Len() - 1)
	t.entries.set(i, last)
	t.places[last.key] = i
	t.entries.dropLast()
	delete(t.places, key)
	return true
}

// scan visits about count entries and returns the cursor for the next call. 0 begins, and means
// that all were visited. It goes from the last position to the first: since deleting an entry only
// moves one that was visited or follows later, none is left out.
func (t *table[V]) scan(cursor uint64, count int, visit func(key string, value V)) uint64 {
	end := t.Len()
	if cursor > 0 && cursor < uint64(end) {
		end = int(cursor)
	}
	begin := max(0, end-count)
	for i := end - 1; i >= begin; i-- {
		visit(t.entries.at(i).key, t.entries.at(i).value)
	}
	return uint64(begin)
}

func (t *table[V]) clone() *table[V] {
	// Sharing the pages would mark them, while a snapshot may be reading this table.
	c := &table[V]{places: make(map[string]int, t.Len())}
	for entry := range t.entries.all {
		c.places[entry.key] = c.Len()
		c.entries.push(entry)
	}
	return c
}
