package eventlog

import "fmt"

// ExpiredError is returned by [Log.Follow] if the consumer's next event has expired. A consumer
// that can do without the missing events continues at First.
type ExpiredError struct {
	Wanted uint64 // the consumer's next event
	First  uint64 // the oldest event that has not expired
}

func (e *ExpiredError) Error() string {
	return fmt.Sprintf("event %d has expired; the log begins at %d", e.Wanted, e.First)
}
