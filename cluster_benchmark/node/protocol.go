package node

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Request kinds in addition to those of package member.
const (
	kindAsk member.Kind = 64 // a question, as JSON; the result is JSON, except for askState
	kindPut member.Kind = 65 // a frame of writes; the result has their log IDs, see appendApplied
)

// The questions that a client can ask, each with its arguments -> its reply. All but the first two
// require that the connection has claimed the node.
const (
	askAbout    = "about"    // -> About
	askClaim    = "claim"    // -> nothing; reserves the node for this run while the connection lasts
	askBegin    = "begin"    // Clients, Payload -> nothing; sent to the leader
	askTransfer = "transfer" // To -> nothing; asks the leader to transfer leadership
	askCounters = "counters" // -> counted
	askAct      = "act"      // Act -> [target.Standing]; requires Config.Event
	askProfile  = "profile"  // Stop -> nothing; requires Config.Profiles
	askLoad     = "load"     // Load -> nothing; requires a node started for writes at any node
	askShare    = "share"    // -> [load.Share]; stops the clients that askLoad started
	askState    = "state"    // -> the state machine, see [safety.Machine.Encode]
)

// question is the body of a kindAsk.
type question struct {
	Ask string     `json:"ask"`
	Run safety.Run `json:"run"` // random ID shared by a run's connections
	// Group applies to askBegin, askTransfer and askState; 0 means group 1.
	Group   codec.GroupID `json:"group,omitempty"`
	Clients int           `json:"clients,omitempty"`
	Payload int           `json:"payload_bytes,omitempty"`
	Act     *target.Act   `json:"act,omitempty"`
	To      codec.NodeID  `json:"to,omitempty"`
	Stop    bool          `json:"stop,omitempty"` // for askProfile; false means start
	Load    *load.Config  `json:"load,omitempty"`
	// ResetStages makes askCounters discard the stages instead of sending them.
	ResetStages bool `json:"reset_stages,omitempty"`
}

// About describes a node.
type About struct {
	Node    codec.NodeID `json:"node"`
	Cluster string       `json:"cluster"`
	// Members is the number of configured members, or 0 if the node learns them from a leader.
	Members    int    `json:"members"`
	Peers      string `json:"peers"` // peer listen address
	Store      string `json:"store"`
	WALBackend string `json:"wal_backend,omitempty"`
	WALWrites  string `json:"wal_writes,omitempty"`
	Net        string `json:"net,omitempty"` // "" means plain TCP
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
	Process int  // process ID
	Leads   bool // whether the node leads group 1
	target.Counters
	Stages map[string]string // encoded histograms of the time since the previous request
	// Other libraries send neither of these.
	Busy    *target.BusyTime `json:",omitempty"`
	Answers *own.Answers     `json:",omitempty"` // since the previous request
}

// idBytes is the size of a log id in an answer: term, node and index of 8 bytes each, little
// endian.
const idBytes = 3 * 8

// appendApplied appends the log id of each applied write.
func appendApplied(dst []byte, applied []contract.Result) []byte {
	for i := range applied {
		id := &applied[i].LogID
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Leader.Term))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Leader.Node))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Index))
	}
	return dst
}

// appendData appends the result of each write, after its length (4 bytes). Only a node with a
// user's workload sends these, behind the log IDs.
func appendData(dst []byte, applied []contract.Result) []byte {
	for i := range applied {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(applied[i].Data)))
		dst = append(dst, applied[i].Data...)
	}
	return dst
}

// readData gives each result its part of src, and reports whether src is valid.
func readData(src []byte, results []contract.Result) bool {
	for i := range results {
		if len(src) < 4 {
			return false
		}
		size, rest := binary.LittleEndian.Uint32(src), src[4:]
		if uint64(size) > uint64(len(rest)) {
			return false
		}
		results[i].Data, src = rest[:size:size], rest[size:]
	}
	return len(src) == 0
}

// readApplied decodes the log IDs and any data of puts writes, reusing the results slice. Errors
// wrap [codec.ErrCorrupt].
func readApplied(src []byte, puts int, results []contract.Result) ([]contract.Result, error) {
	if len(src) < puts*idBytes {
		return results, fmt.Errorf("results of %d bytes for %d puts: %w", len(src), puts, codec.ErrCorrupt)
	}
	src, data := src[:puts*idBytes], src[puts*idBytes:]
	results = results[:0]
	for le := binary.LittleEndian; len(src) > 0; src = src[idBytes:] {
		leader := codec.LeaderID{Term: codec.Term(le.Uint64(src)), Node: codec.NodeID(le.Uint64(src[8:]))}
		results = append(results, contract.Result{LogID: codec.LogID{Leader: leader, Index: codec.Index(le.Uint64(src[16:]))}})
	}
	// The data is copied, since the connection reuses its buffer.
	if len(data) > 0 && !readData(bytes.Clone(data), results) {
		return results, fmt.Errorf("%d bytes of data for %d puts: %w", len(data), puts, codec.ErrCorrupt)
	}
	return results, nil
}
