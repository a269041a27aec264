package target

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
)

// States opens and closes the state machines of a user's workload. Its zero value is ready for use.
type States struct {
	// Answers samples those of all these state machines.
	Answers own.Sampler

	// mu guards closers. There is no single owner: groups are opened concurrently.
	mu      sync.Mutex
	closers map[string]func() error // by directory
}

// Open returns the state machine for a node's replica of a group, counted from 0. Without a
// workload, that is record itself. dir is from [Site.StateDir].
func (s *States) Open(workload string, record *safety.Machine, dir string, group int) (engine.StateMachine, error) {
	if workload == "" {
		return record, nil
	}
	w, err := own.Registered()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	// A restarted node rebuilds its state from its snapshot and log, so it must not find the old
	// one.
	dir = filepath.Join(dir, strconv.Itoa(group+1))
	if err := errors.Join(s.close(dir), os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return nil, err
	}
	sm, err := w.Open(dir)
	if err != nil {
		return nil, err
	}
	if closer, ok := sm.(io.Closer); ok {
		if s.closers == nil {
			s.closers = map[string]func() error{}
		}
		s.closers[dir] = func() error { return own.Call(workload, "Close", closer.Close) }
	}
	record.Answers = &s.Answers
	return record.Around(workload, sm), nil
}

// Close closes the state machines. Their nodes must be closed first.
func (s *States) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for dir := range s.closers {
		err = errors.Join(err, s.close(dir))
	}
	return err
}

func (s *States) close(dir string) error {
	closer, ok := s.closers[dir]
	if !ok {
		return nil
	}
	delete(s.closers, dir)
	return closer()
}
