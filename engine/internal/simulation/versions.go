package simulation

import (
	"errors"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// In half of the runs, the state machine has up to three versions of its rules. Each life of a node
// has some of them, so nodes also go back. A node that is refused for its version gets that for
// good, and all get the newest once the faults have ended.

const versionsMax = 3

// drawVersion returns the newest version that a node has in its next life.
func (n *node) drawVersion() codec.RuleVersion {
	s, newest := n.s, max(n.versionNeeded, 1) // the files of an earlier cluster may need more
	switch {
	case s.trial != nil || mix(s.seed, 0x7e25)%2 == 0:
	case s.healing:
		newest = versionsMax
	default:
		newest = max(newest, 1+codec.RuleVersion(n.lot(13)%versionsMax))
	}
	n.highestVersion = max(n.highestVersion, newest)
	return newest
}

// tooOld reports whether the node lacks a version that the cluster may need. It is called once the
// faults have ended.
func (n *node) tooOld() bool { return n.machine.version < n.drawVersion() }

// RuleVersions implements [contract.Versioned].
func (m *machine) RuleVersions() (oldest, newest codec.RuleVersion) { return 1, max(m.version, 1) }

// RuleVersions implements [contract.Versioned]. The old state machine hides the versions that the new
// one has dropped, since a real cluster has left those before such an upgrade.
func (x *subject) RuleVersions() (oldest, newest codec.RuleVersion) {
	has := pipeline.VersionsOf(x.tested)
	return max(has.Oldest, min(x.t.Oldest, has.Newest), 1), max(has.Newest, 1)
}

// refusedForVersion upgrades a node that has stopped, or did not start, because it lacks a version.
// It reports whether that was why.
func (n *node) refusedForVersion(err error) bool {
	var refused *contract.RuleVersionError
	if !errors.As(err, &refused) || refused.Required <= refused.Newest {
		return false
	}
	n.s.tracef("node %d gets a newer state machine: %v", n.id, err)
	if n.versionNeeded >= refused.Required {
		n.s.violate("node %d has version %d, and is refused: %v", n.id, n.versionNeeded, err)
		return false
	}
	n.versionNeeded = refused.Required
	return true
}

// checkVersion checks that an entry has the same version whenever it is applied, and one that the
// state machine has.
func (k *checker) checkVersion(n *node, e *codec.Entry) {
	if k.versions == nil {
		k.versions = map[codec.LogID]codec.RuleVersion{}
	}
	first, known := k.versions[e.ID]
	k.versions[e.ID] = e.RuleVersion
	if known && first != e.RuleVersion && len(k.reused) == 0 && !n.fromEarlierCluster {
		k.s.violate("node %d applies %v under version %d, but it had version %d", n.id, e.ID, e.RuleVersion, first)
	}
	if k.s.trial == nil && (e.RuleVersion == 0 || e.RuleVersion > n.machine.version) {
		k.s.violate("node %d applies %v under version %d, but has versions 1 to %d", n.id, e.ID, e.RuleVersion, n.machine.version)
	}
}

// checkVersionRaise checks a membership that a leader has just written. The version never falls,
// and rises only to one that every member with a state has had at some time.
func (k *checker) checkVersionRaise(n *node, before, next *codec.Membership) {
	if before == nil || next.RequiredVersion() == before.RequiredVersion() || k.s.trial != nil {
		return
	}
	if next.RequiredVersion() < before.RequiredVersion() {
		k.s.violate("node %d lowers the version to %d", n.id, next.RequiredVersion())
	}
	for _, member := range next.Nodes {
		if !member.Witness && k.s.node(member.ID).highestVersion < next.RequiredVersion() {
			k.s.violate("node %d raises the version to %d, although node %d has never had it", n.id, next.RequiredVersion(), member.ID)
		}
	}
}
