package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/tidwall/redcon"
)

// request is what a client asks of one group: the commands of a pipeline, or one. If any of them
// writes, the request is one entry of the group's log, in Redis's protocol. So all of it takes
// effect in one step, and tools that print the log show the commands.
//
// What would differ from node to node is decided by the one that proposes the entry, and stored
// with it: the seed for random choices.
type request struct {
	now   int64 // by this node's clock, in milliseconds since 1970; writes have the time of their entry instead
	seed  uint64
	resp3 bool // the client wants answers in RESP3
	calls [][]string

	// complete means that every write is executed, however large the answers before it are, so that
	// a transaction never takes effect in part. Versions before 0.4 skip such writes, and can't
	// read a complete request.
	complete bool
}

const complete = "complete" // at the end of the first record of such a request

func (r *request) encode() []byte {
	header := []string{strconv.FormatInt(r.now, 10), strconv.FormatUint(r.seed, 10), strconv.FormatBool(r.resp3)}
	if r.complete {
		header = append(header, complete)
	}
	out := appendCommand(nil, header...)
	for _, call := range r.calls {
		out = appendCommand(out, call...)
	}
	return out
}

func appendCommand(out []byte, args ...string) []byte {
	out = redcon.AppendArray(out, len(args))
	for _, arg := range args {
		out = redcon.AppendBulkString(out, arg)
	}
	return out
}

var errEntry = errors.New("an entry that this program did not write")

func decode(data []byte) (r request, err error) {
	var args [][]byte
	for len(data) > 0 {
		var complete bool
		if complete, args, _, data, err = redcon.ReadNextCommand(data, args[:0]); err != nil || !complete || len(args) == 0 {
			return r, errors.Join(errEntry, err)
		}
		call := make([]string, len(args))
		for i, arg := range args {
			call[i] = string(arg)
		}
		r.calls = append(r.calls, call)
	}
	if len(r.calls) == 0 {
		return r, errEntry
	}
	header := r.calls[0]
	r.calls = r.calls[1:]
	if r.complete = len(header) == 4 && header[3] == complete; !r.complete && len(header) != 3 {
		return r, errEntry
	}
	now, err1 := strconv.ParseInt(header[0], 10, 64)
	seed, err2 := strconv.ParseUint(header[1], 10, 64)
	resp3, err3 := strconv.ParseBool(header[2])
	if err := errors.Join(err1, err2, err3); err != nil {
		return r, fmt.Errorf("%w: %w", errEntry, err)
	}
	r.now, r.seed, r.resp3 = now, seed, resp3
	return r, nil
}

// The answers to a request are joined, each after its length in four bytes.

func splitAnswers(data []byte) (answers [][]byte) {
	for len(data) >= 4 {
		end := 4 + int(binary.LittleEndian.Uint32(data))
		answers = append(answers, data[4:end])
		data = data[end:]
	}
	return answers
}
