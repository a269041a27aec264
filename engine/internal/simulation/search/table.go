package search

// table numbers values, so that a state can refer to them with four bytes. The zero value has
// number 0.
type table[ID ~uint32, V comparable] struct {
	values  []V
	numbers map[V]ID
}

func newTable[ID ~uint32, V comparable]() table[ID, V] {
	var zero V
	return table[ID, V]{values: []V{zero}, numbers: map[V]ID{zero: 0}}
}

// number returns the number of a value, and adds the value if it is new.
func (t *table[ID, V]) number(v V) ID {
	id, known := t.numbers[v]
	if !known {
		id = ID(len(t.values))
		t.values = append(t.values, v)
		t.numbers[v] = id
	}
	return id
}

// lists numbers lists of values. The empty list has number 0.
type lists[ID ~uint32, V comparable] struct {
	// links finds a list by its last value and the list of those before it.
	links table[ID, link[ID, V]]
	items [][]V
}

type link[ID ~uint32, V comparable] struct {
	before ID
	last   V
	// used tells a list of one zero value from the empty list.
	used bool
}

func newLists[ID ~uint32, V comparable]() lists[ID, V] {
	return lists[ID, V]{links: newTable[ID, link[ID, V]](), items: [][]V{nil}}
}

// with returns the number of a list that continues with further values.
func (l *lists[ID, V]) with(list ID, values ...V) ID {
	for _, v := range values {
		before := l.items[list]
		list = l.links.number(link[ID, V]{list, v, true})
		if int(list) == len(l.items) {
			l.items = append(l.items, append(before[:len(before):len(before)], v))
		}
	}
	return list
}

// prefix returns the number of the first n values of a list, or of all if it has fewer.
func (l *lists[ID, V]) prefix(list ID, n int) ID {
	for len(l.items[list]) > n {
		list = l.links.values[list].before
	}
	return list
}
