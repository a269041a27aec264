package target

import "errors"

// ErrUnsupported is wrapped by errors of targets that do not support a scenario: a library without
// a log in files, or a ceiling without reads. The target is left out, and a line says why.
var ErrUnsupported = errors.New("not supported")

// ErrOver is wrapped by errors of Play if the measured time ended before the event did. It needs a
// longer time or less load.
var ErrOver = errors.New("the measured time was over before")

// ErrNoLeader is returned during an election: by Proposer and Reader, whose callers try again, by
// Play, and by Settle when its time ran out.
var ErrNoLeader = errors.New("no node leads")
