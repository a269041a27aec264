package datadir

import "regexp"

// Names in a data directory. A separate directory for snapshots has a Lock, too.
const (
	Lock           = "LOCK"
	Identity       = "IDENTITY"
	Join           = "JOIN" // with a hyphen and the group for other groups than 1
	LogFolder      = "wal"
	SnapshotFolder = "snapshot"

	// UnfinishedIdentity is the name of the identity until an import or a recovery is complete.
	UnfinishedIdentity = "IDENTITY.unfinished"

	// GroupsListed is an empty file in the [LogFolder]. It says that the GROUP files name all
	// groups of the log. Every version deletes it when it opens the log, the released ones for its
	// ending.
	GroupsListed = "groups-listed.TEMP"
)

// RepairHeader begins the [Identity] while a repair moves the node's files. It has the magic of an
// identity and format version 2, which versions without this marker refuse.
const RepairHeader = "MLRW\x02\x00REPAIR"

const (
	number   = `\d{20}`
	group    = `[1-9]\d{0,18}`
	torn     = number + `\.\d+-\d+\.broken`
	logID    = number + `-` + number + `-` + number
	snapshot = logID + `-[0-9a-f]{16}\.snapshot`
	transfer = logID + `-` + number + `-[0-9a-f]{64}\.part`
)

var (
	nodeFile     = whole(`(IDENTITY|RECLAIMED|JOIN(-` + group + `)?)(\.TEMP)?|DURABLE|GROUP-` + group + `(\.manual)?`)
	segment      = whole(number)
	tornWrite    = whole(torn)
	logTemp      = whole(`(` + number + `(\.START|\.END)?|` + torn + `|spare-\d+|reserve|opening)\.TEMP`)
	claim        = whole(ClaimPrefix + `[0-9a-f]{32}`)
	groupFolder  = whole(group)
	snapshotFile = whole(snapshot + `(\.\d+\.broken)?|` + transfer)
	initialFile  = whole(group + `\.initial`)
	snapshotTemp = whole(`(` + number + `|own|restore)\.TEMP`)
)

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(` + pattern + `)$`) }

// IsNodeFile reports whether a file at the top of a data directory belongs to the node's log or to
// its place in the cluster.
func IsNodeFile(name string) bool { return nodeFile.MatchString(name) }

// IsSegment reports whether a file in the [LogFolder] is a segment of the log.
func IsSegment(name string) bool { return segment.MatchString(name) }

// IsLogTemp reports whether a file in the [LogFolder] is unfinished, spare or reserved space. The
// log deletes such files when it is opened.
func IsLogTemp(name string) bool { return logTemp.MatchString(name) }

// IsLogFile reports whether the log has written a file in the [LogFolder].
func IsLogFile(name string) bool {
	return IsSegment(name) || IsLogTemp(name) || name == GroupsListed || tornWrite.MatchString(name)
}

// IsGroupFolder reports whether a folder among the snapshots is named like that of a group. The
// name alone proves nothing, since a date such as 20250131 is a valid group.
func IsGroupFolder(name string) bool { return groupFolder.MatchString(name) }

// IsSnapshot reports whether a file in a group's folder is a snapshot: complete, damaged, or
// received in part.
func IsSnapshot(name string) bool { return snapshotFile.MatchString(name) }

// IsSnapshotFile reports whether the node has written a file in a group's folder.
func IsSnapshotFile(name string) bool { return IsSnapshot(name) || snapshotTemp.MatchString(name) }

// ClaimPrefix and the incarnation of a log are the name of an empty file in a separate directory
// for snapshots. It says that the snapshots belong to that log.
const ClaimPrefix = "LOG-"

// IsClaim reports whether a file has such a name.
func IsClaim(name string) bool { return claim.MatchString(name) }

// PastSuffix follows the name of a group's folder in the name of the file, beside that folder, that
// holds the log digests of its snapshots.
const PastSuffix = ".past"

// InitialSuffix is the same for the file with the state of the group's first start.
const InitialSuffix = ".initial"

// IsInitial reports whether a file has such a name.
func IsInitial(name string) bool { return initialFile.MatchString(name) }
