package contract

import (
	"io"

	"github.com/millrace/millrace/codec"
)

// The interfaces that a program implements. Package engine declares the same types, and documents
// their rules. Both are aliases of unnamed types, and so identical.
type (
	StateMachine = interface {
		Apply(entries []codec.Entry, results []Result) error
	}
	Snapshotter = interface {
		StateMachine
		Snapshot() (SnapshotSource, error)
		Restore(r io.Reader) error
	}
	SnapshotSource = interface {
		WriteTo(w io.Writer) (int64, error)
		Close() error
	}
	StateChecker = interface {
		Snapshotter
		CheckState(r io.Reader) error
	}
	Ticker = interface {
		StateMachine
		Tick(codec.Entry) error
	}
	Versioned = interface {
		StateMachine
		RuleVersions() (oldest, newest codec.RuleVersion)
	}
	ProposalChecker = interface {
		StateMachine
		CheckBeforeProposal(data []byte) error
	}
	Digester = interface {
		StateMachine
		Digest() uint64
	}
	OnDisk = interface {
		Snapshotter
		Applied() (codec.LogID, error)
		Sync() (codec.LogID, error)
	}
	BackgroundSyncer = interface {
		OnDisk
		StartSync() (wait func() (codec.LogID, error), err error)
	}
	SizeEstimator = interface {
		OnDisk
		EstimateStateBytes() int64
	}
	Adopter = interface {
		OnDisk
		Adopt(r io.Reader, at codec.LogID) error
	}
	Log = interface {
		Incarnation() codec.Incarnation
		Peers() map[codec.NodeID]codec.Incarnation
		RememberPeer(key codec.NodeID, value codec.Incarnation, done func(error))
		Group(group codec.GroupID, flushed func(seq uint64, err error)) (GroupLog, codec.LogState, error)
		Close() error
	}
	GroupLog = interface {
		Submit(w *codec.LogWrite)
		Frame(index codec.Index) (codec.Frame, bool)
		ReadFrame(index codec.Index, done func(codec.Frame, error))
	}
	Transport = interface {
		Start(link codec.Link) error
		SetPeers(peers []codec.Node)
		Send(lane codec.Lane, packets []codec.Packet)
		Addr() string
		Close() error
	}
)
