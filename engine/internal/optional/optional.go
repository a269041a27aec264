package optional

import (
	"context"
	"crypto/tls"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// Interfaces of a log. Their contracts are those of wal.Log.
type (
	// GroupLister knows which groups it holds, and which of them were removed.
	GroupLister interface {
		Groups() []codec.GroupID
		GroupsRemoved() []codec.GroupID
	}

	// GroupFinder knows the same of one group, without visiting the others.
	GroupFinder interface {
		HasGroup(codec.GroupID) (has, removed bool)
	}

	// DiskSharer is a log in files, which shares its disk with snapshots.
	DiskSharer interface {
		FreeSpares() bool
		OnFullDisk(giveWay func() bool)
		AskSnapshots(liveBytesMax int64, ask func(id codec.GroupID, urgent bool) bool)
	}

	// Reclaimer deletes files after a purge.
	Reclaimer interface {
		AwaitReclaim(context.Context)
		OnDamage(purge func(id codec.GroupID, upTo codec.Index, cause error))
	}

	// PurgeReporter knows how far a group has purged, also while the group is not open.
	PurgeReporter interface {
		Purged(codec.GroupID) codec.Index
		OffersReports()
	}

	// DamageReporter knows the entries that it can't read and still needs.
	DamageReporter interface {
		Damage() []wal.Damage
		OffersReports()
	}
)

// Interfaces of a group's log. Their contracts are those of wal.Group.
type (
	// GroupCloser can be closed while the log stays open for other groups.
	GroupCloser interface{ Close() error }

	// Trimmer frees memory when it is asked to, and not only at the next write.
	Trimmer interface{ Trim() }

	// Releaser keeps fewer frames in memory if it knows that they won't be read again.
	Releaser interface{ Release(upTo codec.Index) }
)

// Interfaces of a transport. Their contracts are those of netio.TCP.
type (
	// ConnectionReporter knows whether a packet would be sent now.
	ConnectionReporter interface {
		Connected(codec.NodeID, codec.Lane) bool
	}

	// AddressChecker dials the addresses in a membership, and knows which it can't dial.
	AddressChecker interface{ CheckAddress(address string) error }

	// Locator knows where a member is reached now.
	Locator interface {
		Where(n codec.Node, last string) (reached, named string)
	}

	// CertificateChecker knows the authorities of its cluster.
	CertificateChecker interface {
		CheckCertificate(*tls.ConnectionState) error
	}

	// LivenessReporter knows when peers can't reach it until a restart.
	LivenessReporter interface {
		Alive() error
		OffersReports()
	}
)
