package node

import (
	"errors"

	"github.com/millrace/millrace/engine/internal/replica"
)

// CloseStep is a step of [Life.Close] that may have to wait.
type CloseStep uint8

// The steps of a close, in their order.
const (
	StopSnapshots CloseStep = iota
	CloseTransport
	CloseApplier
	CloseSnapshots
	CloseLog
)

// Close ends the life of a member that has left the protocol. It answers all callers, and ends the
// parts in the order in which they pass data on, so that none reports to a part that is gone. work
// is what the driver carries out in [Driver].AnswerAll.
//
// failure is why the member stopped by itself, or the error of an entry that was applied meanwhile.
// err has the errors from closing the parts.
func (l *Life) Close(work *replica.Work) (failure, err error) {
	failure = l.Member.Failure()

	// The intake closes first, since nobody would answer a proposal that came after the member's
	// end.
	cause := l.Member.StopCause()
	l.intake.Close(cause)
	work.Reset()
	l.Member.End(work)
	l.driver.AnswerAll(cause)

	// Transfers of snapshots use the transport. Stopping also interrupts a long restore, for which
	// the applier would wait.
	l.driver.Closing(StopSnapshots)
	l.Snapshots.Stop(cause)
	l.driver.CloseInbox()

	l.driver.Closing(CloseTransport)
	transportErr := l.transport.Close()
	l.Metadata.Close()

	// The last capture is an item in the applier's queue, behind the last entry.
	l.driver.Closing(CloseApplier)
	saveSessions := l.Snapshots.CaptureLast()
	applierErr := l.Applier.Close()
	if failure == nil && !l.Snapshots.Interrupted() {
		failure = applierErr
	}

	// The store writes one snapshot at a time, so the sessions wait for the jobs.
	l.driver.Closing(CloseSnapshots)
	l.driver.AwaitJobs()
	saveSessions()
	snapshotsErr := l.Snapshots.Close()

	// The log comes last. Its seal tells the next start that the snapshots were closed too, and its
	// lock keeps other processes out of their folder.
	l.driver.Closing(CloseLog)
	l.Member.SaveCommit()
	return failure, errors.Join(l.Files.Close(), transportErr, snapshotsErr)
}
