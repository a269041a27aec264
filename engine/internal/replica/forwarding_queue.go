package replica

// callQueue is a doubly linked list. Removing a call takes constant time, since thousands may time
// out at once.
type callQueue struct {
	first, last *Forward
	len         int
}

// queueLinks is the place of a call in a [callQueue], or zero if it is in none.
type queueLinks struct {
	queue          *callQueue
	previous, next *Forward
}

func (q *callQueue) push(f *Forward) {
	f.links = queueLinks{queue: q, previous: q.last}
	if q.last == nil {
		q.first = f
	} else {
		q.last.links.next = f
	}
	q.last = f
	q.len++
}

// pop removes the oldest call. The queue must not be empty.
func (q *callQueue) pop() *Forward {
	f := q.first
	q.remove(f)
	return f
}

func (q *callQueue) popAll() (calls []*Forward) {
	for q.len > 0 {
		calls = append(calls, q.pop())
	}
	return calls
}

func (q *callQueue) remove(f *Forward) {
	previous, next := f.links.previous, f.links.next
	if previous == nil {
		q.first = next
	} else {
		previous.links.next = next
	}
	if next == nil {
		q.last = previous
	} else {
		next.links.previous = previous
	}
	f.links = queueLinks{}
	q.len--
}
