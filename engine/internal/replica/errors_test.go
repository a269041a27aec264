package replica

import (
	"testing"

	"github.com/millrace/millrace/internal/session"
)

// Peers recognize these errors by their text. After a change, callers in a cluster of mixed
// versions would get wrong log IDs or errors.
func TestErrorTextsThatPeersCompare(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		errAnswerDropped: "too many results were waiting to be sent, so the one for this proposal was dropped",
		errCallerGaveUp:  "the caller has stopped waiting",
		session.ErrTaken: "another session has this id; register with a new one",
	} {
		if err.Error() != want {
			t.Errorf("got %q, but released versions expect %q", err, want)
		}
	}
}
