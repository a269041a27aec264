package main

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
)

// move moves a shard from one host to another while clients use it, and returns what came of it.
// order has the numbers of all three. Only the shard's leader can do it.
func (s *store) move(ctx context.Context, order string) string {
	var number engine.GroupID
	var from, to engine.NodeID
	if _, err := fmt.Sscan(order, &number, &from, &to); err != nil || number < 1 || number > shards || to < 1 || int(to) > len(s.nodes) {
		return "want the numbers of a shard, of a host that has it, and of one that does not: move 2 3 4"
	}
	in := s.member(number)
	if in == nil {
		return fmt.Sprintf("this host does not have shard %d", number)
	}
	raft := in.raft
	// A follower's membership may be out of date, so it can't judge the order.
	if leader, _ := raft.Leader(); leader.ID != s.host.NodeID() {
		return (&engine.NotLeaderError{Node: s.host.NodeID(), Group: number, Leader: leader}).Error()
	}
	members := raft.Membership()
	if _, has := members.Node(from); !has || from == to {
		return fmt.Sprintf("from host %d to host %d: want one that has shard %d, and another", from, to, number)
	}
	// The new host receives the shard as a learner, which has no vote, while the old one still has
	// its own.
	_, err := raft.ChangeMembership(ctx, engine.AddLearner(s.nodes[to-1]))
	if err == nil {
		s.inviteLearners(ctx, number)
		err = raft.WaitCaughtUp(ctx, to)
	}
	if err == nil {
		_, err = raft.ChangeMembership(ctx, engine.Promote(to), engine.Remove(from))
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("shard %d has moved from host %d to host %d", number, from, to)
}

// inviteLearners asks the learners of a shard to open it, if this host leads it. Only a member may
// be invited: with Join, any other host would add itself as a further voter.
func (s *store) inviteLearners(ctx context.Context, group engine.GroupID) {
	in := s.member(group)
	if in == nil {
		return
	}
	if leader, _ := in.raft.Leader(); leader.ID != s.host.NodeID() {
		return
	}
	members := in.raft.Membership()
	for _, n := range members.Nodes {
		if members.IsVoter(n.ID) {
			continue
		}
		if err := s.invite(ctx, n.ID, group); err != nil && ctx.Err() == nil {
			log.Printf("shard %d waits for host %d: %v", group, n.ID, err)
		}
	}
}

func (s *store) invite(ctx context.Context, host engine.NodeID, group engine.GroupID) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	url := fmt.Sprintf("http://%s/shards/%d", s.webAddress(host), group)
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", credential())
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusOK {
		return nil
	}
	reason, err := io.ReadAll(answer.Body)
	return errors.Join(errors.New(strings.TrimSpace(string(reason))), err)
}

// credential proves that a request is from a host. An invitation can add a voter, so it needs the
// operators' token, if there is one.
// Like engine/admin, it ignores white space and a byte order mark.
func credential() string {
	token := strings.TrimSpace(strings.TrimPrefix(os.Getenv("MILLRACE_TOKEN"), "\ufeff"))
	return strings.TrimSpace("Bearer " + token)
}

// receive answers [store.invite].
func (s *store) receive(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte(credential())) != 1 {
		http.Error(w, "want the same MILLRACE_TOKEN on all hosts", http.StatusUnauthorized)
		return
	}
	n, err := strconv.ParseUint(r.PathValue("number"), 10, 63)
	if err != nil || n < 1 || n > shards {
		http.Error(w, fmt.Sprintf("shard %q: want 1 to %d", r.PathValue("number"), shards), http.StatusBadRequest)
		return
	}
	s.moving.Lock()
	defer s.moving.Unlock()
	if _, open := s.host.Group(engine.GroupID(n)); open {
		return
	}
	if err := s.join(r.Context(), engine.GroupID(n)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// leave deletes a shard that this host has left. It stays closed until the host is invited: with
// Join, opening it would undo the move.
func (s *store) leave(ctx context.Context, group engine.GroupID) error {
	s.moving.Lock()
	defer s.moving.Unlock()
	err := s.host.Remove(ctx, group)
	// If the shard has returned meanwhile, Remove keeps its data, but may have closed its member.
	// The group would then have a voter that never answers.
	if _, open := s.host.Group(group); !open && !s.host.IsRemoved(group) && ctx.Err() == nil {
		err = errors.Join(err, s.join(ctx, group))
	}
	return err
}
