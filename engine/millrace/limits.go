package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// The limits of what the command reads from servers; [limitsTopic] states them. Whatever
// listens at an address may answer, and a few bytes of JSON can decode to hundreds.
const (
	headerBytesMax   = 1 << 20
	failureBytesMax  = 64 << 10
	manifestBytesMax = 64 << 10
	answerBytesMax   = 64 << 20
	// A record is one JSON value, such as the status of a group, which has at most 1,024 members.
	recordBytesMax  = 8 << 20
	recordValuesMax = 1 << 16
	groupsMax       = 100_000
	// These apply to all answers of a survey together.
	surveyBytesMax = 512 << 20
	addressesMax   = 1024
	viewsMax       = 2_000_000 // groups times addresses
)

// decodedBytes is about the memory of a status, or of a member in it, without its texts.
const decodedBytes = 256

// limitError says that a server's answer exceeds a limit. Asking again doesn't help.
type limitError struct{ text string }

func (e *limitError) Error() string { return e.text }

func limitf(format string, args ...any) error { return &limitError{fmt.Sprintf(format, args...)} }

// isFinal reports whether a command must not wait for an error to pass.
func isFinal(err error) bool {
	return errors.As(err, new(*usageError)) || errors.As(err, new(*limitError))
}

// budget counts the memory for answers that are read concurrently.
type budget struct{ used atomic.Int64 }

func (b *budget) spend(bytes int) error {
	if b.used.Add(int64(bytes)) > surveyBytesMax {
		return limitf("the answers of all nodes exceed the limit of %d MiB", surveyBytesMax>>20)
	}
	return nil
}

// records reads the JSON values in an answer.
type records struct {
	body    io.Reader
	budget  *budget
	decoder *json.Decoder
	read    int64 // bytes of the body
	begins  int64 // offset of the current record
}

func newRecords(body io.Reader, b *budget) *records {
	r := &records{body: body, budget: b}
	r.decoder = json.NewDecoder(r)
	return r
}

// Read feeds the decoder, which reads only while its record is incomplete.
func (r *records) Read(p []byte) (int, error) {
	switch {
	case r.read > answerBytesMax:
		return 0, limitf("its answer exceeds the limit of %d MiB", answerBytesMax>>20)
	case r.read-r.begins > recordBytesMax:
		return 0, limitf("a record in its answer exceeds the limit of %d MiB", recordBytesMax>>20)
	}
	n, err := r.body.Read(p)
	r.read += int64(n)
	if over := r.budget.spend(n); over != nil {
		return 0, over
	}
	return n, err
}

// next decodes the next record into result. It returns [io.EOF] after the last one.
func (r *records) next(result any) error {
	r.begins = r.decoder.InputOffset()
	var raw json.RawMessage
	err := r.decoder.Decode(&raw)
	if err == io.EOF || errors.As(err, new(*limitError)) {
		return err
	}
	// Only a host's list of its groups has more values, and those are plain numbers.
	if _, list := result.(*admin.GroupsHeld); !list && bytes.Count(raw, []byte(",")) > recordValuesMax {
		return limitf("a record in its answer exceeds the limit of %d values", recordValuesMax)
	}
	if err == nil {
		err = json.Unmarshal(raw, result)
	}
	if err != nil {
		return fmt.Errorf("its answer can't be read: %w", err)
	}
	return nil
}

// readAnswer decodes an answer with one record.
func readAnswer(body io.Reader, result any) error {
	err := newRecords(body, new(budget)).next(result)
	if err == io.EOF {
		return errors.New("its answer is empty")
	}
	return err
}

// readStatuses decodes an answer with a record for each group.
func readStatuses(body io.Reader, b *budget) (groups []admin.Status, err error) {
	seen := map[engine.GroupID]bool{}
	for in := newRecords(body, b); ; {
		var s admin.Status
		switch err := in.next(&s); {
		case err == io.EOF:
			return groups, nil
		case err != nil:
			return nil, err
		case seen[s.Group]:
			return nil, limitf("its answer exceeds the limit of one status for group %d", s.Group)
		case len(groups) == groupsMax:
			return nil, limitf("its answer exceeds the limit of %d groups", groupsMax)
		}
		if err := b.spend((1 + len(s.Members)) * decodedBytes); err != nil {
			return nil, err
		}
		groups, seen[s.Group] = append(groups, s), true
	}
}

// checkSurveySize returns an error if the answers are too many to sort by group.
func checkSurveySize(nodes []nodeAnswer) error {
	groups := map[engine.GroupID]bool{}
	for _, n := range nodes {
		for i := range n.groups {
			groups[n.groups[i].Group] = true
		}
	}
	if len(groups)*len(nodes) > viewsMax {
		return limitf("%d groups times %d addresses exceed the limit of %d: choose one group with --group", len(groups), len(nodes), viewsMax)
	}
	return nil
}

// readSmallFile returns the content of a file, which may be a pipe. Errors don't name the file.
func readSmallFile(name string, bytesMax int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, int64(bytesMax)+1))
	switch {
	case err != nil:
		return nil, errors.Unwrap(err)
	case len(content) > bytesMax:
		return nil, fmt.Errorf("the file exceeds the limit of %d bytes", bytesMax)
	}
	return content, nil
}
