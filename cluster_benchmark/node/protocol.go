package node

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
)

// Kinds of requests, beside those of package member.
const (
	kindAsk member.Kind = 64 // a question, as JSON; the result is JSON, except for askState
	kindPut member.Kind = 65 // a frame of writes to its group; the result is where they were applied, see appendApplied
)

// Questions of clients. All but the first two are answered only to the run that has claimed the node.
const (
	askAbout    = "about"    // -> About
	askClaim    = "claim"    // -> nothing; the node then serves this run alone, as long as the connection lasts
	askBegin    = "begin"    // Clients, Payload -> nothing; of the leader
	askTransfer = "transfer" // To -> nothing; of the leader, if another node has to lead
	askCounters = "counters" // -> counted
	askAct      = "act"      // Act -> [target.Standing]; of a node that the run has started for an event
	askProfile  = "profile"  // Stop -> nothing; of a node that the run has started with Profiles
	askLoad     = "load"     // Load -> nothing; of a node that the run has started for writes at any node
	askShare    = "share"    // -> [load.Share], once that load has ended
	askState    = "state"    // -> the state machine, see [safety.Machine.Encode]
)

// question is the body of a kindAsk.
type question struct {
	Ask     string        `json:"ask"`
	Run     safety.Run    `json:"run"`             // drawn by the client, the same on all of its connections
	Group   codec.GroupID `json:"group,omitempty"` // of askBegin, askTransfer and askState; 0 means 1
	Clients int           `json:"clients,omitempty"`
	Payload int           `json:"payload_bytes,omitempty"`
	Act     *target.Act   `json:"act,omitempty"`
	To      codec.NodeID  `json:"to,omitempty"`
	Stop    bool          `json:"stop,omitempty"` // else start
	Load    *load.Config  `json:"load,omitempty"`
}

// About describes a node.
type About struct {
	Node       codec.NodeID `json:"node"`
	Cluster    string       `json:"cluster"`
	Members    int          `json:"members"` // how many it was configured with, 0 for a node that waits to be told
	Peers      string       `json:"peers"`   // where it listens for its peers
	Store      string       `json:"store"`
	WALBackend string       `json:"wal_backend,omitempty"`
	WALWrites  string       `json:"wal_writes,omitempty"`
	Net        string       `json:"net,omitempty"` // "" is that of plain connections
	// Target, Library and Configuration are as in results, and "" for this engine.
	Target        string         `json:"target,omitempty"`
	Library       string         `json:"library,omitempty"`
	Configuration string         `json:"configuration,omitempty"`
	Build         result.Build   `json:"build"`
	Machine       result.Machine `json:"machine"`
	GOMAXPROCS    int            `json:"gomaxprocs"`
	GOGC          int            `json:"gogc,omitempty"`
}

// counted has the counters of a node since its start.
type counted struct {
	Process int  // its pid
	Leads   bool // its first group
	target.Counters
	Stages map[string]string // histograms since they were asked for before, as in a result
}

// idBytes is the size of a log id in an answer: term, node and index of 8 bytes each, little endian.
const idBytes = 3 * 8

// appendApplied appends the log id of each applied write.
func appendApplied(dst []byte, applied []pipeline.Result) []byte {
	for i := range applied {
		id := &applied[i].LogID
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Leader.Term))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Leader.Node))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Index))
	}
	return dst
}

// readApplied decodes the result of this number of writes and reuses results. Errors wrap [codec.ErrCorrupt].
func readApplied(src []byte, puts int, results []pipeline.Result) ([]pipeline.Result, error) {
	if len(src) != puts*idBytes {
		return results, fmt.Errorf("results of %d bytes for %d puts: %w", len(src), puts, codec.ErrCorrupt)
	}
	results = results[:0]
	for le := binary.LittleEndian; len(src) > 0; src = src[idBytes:] {
		leader := codec.LeaderID{Term: codec.Term(le.Uint64(src)), Node: codec.NodeID(le.Uint64(src[8:]))}
		results = append(results, pipeline.Result{LogID: codec.LogID{Leader: leader, Index: codec.Index(le.Uint64(src[16:]))}})
	}
	return results, nil
}
