package engine

import (
	"reflect"
	"strings"

	"github.com/millrace/millrace/engine/internal/optional"
)

// part is an interface that a program may implement in place of the engine's own log or transport.
type part struct {
	is       reflect.Type
	features []feature
}

// These list every optional method that the engine looks for. A test compares them with the table
// in doc.go.
var (
	logPart = part{is: reflect.TypeFor[Log](), features: []feature{
		featureOf[optional.GroupLister]("groups that are not open are unknown, and a removal is not finished at the next start"),
		featureOf[optional.GroupFinder]("a host searches the list of all groups to find one"),
		featureOf[optional.DiskSharer]("log and snapshots make no room for each other, and LogBytesMax has no effect"),
		featureOf[optional.Reclaimer]("damaged entries are not purged, nor are kept entries when a snapshot needs room"),
		featureOf[optional.PurgeReporter]("on a host's full disk, groups that are not open give up fewer snapshots"),
		featureOf[optional.DamageReporter]("a host's health does not show damage that no group is going to purge"),
		featureOf[LogCounter]("the metrics have no counters of the log"),
	}}
	groupLogPart = part{is: reflect.TypeFor[GroupLog](), features: []feature{
		featureOf[optional.GroupCloser]("a host can't tell the log that a group is closed, so it may fail to open it again"),
		featureOf[optional.Trimmer]("the frames of a burst stay in memory until the next write"),
		featureOf[optional.Releaser]("frames that won't be read again stay in memory longer"),
	}}
	transportPart = part{is: reflect.TypeFor[Transport](), features: []feature{
		featureOf[optional.ConnectionReporter]("every peer counts as connected, so packets are prepared for peers that are down"),
		featureOf[optional.AddressChecker]("addresses in a membership are not checked, and a node's missing one is not filled in"),
		featureOf[optional.Locator]("the addresses of members that have moved are neither stored nor passed on"),
		featureOf[optional.LivenessReporter]("a node counts as alive although its listener has failed"),
		featureOf[TransportCounter]("the metrics have no counters of the transport"),
	}}
)

// featureOf describes an optional interface of a [part]. Programs can't import most of them, so it
// goes by the names of its methods.
func featureOf[I any](without string) feature {
	f := feature{is: reflect.TypeFor[I](), without: without}
	var names []string
	for m := range f.is.Methods() {
		names = append(names, m.Name)
		f.methods = append(f.methods, m.Name+strings.TrimPrefix(m.Type.String(), "func"))
	}
	f.name = strings.Join(names, "/")
	return f
}
