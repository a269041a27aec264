package main

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/ledger/accounts"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// service has the methods of ledger.proto.
type service struct {
	pb.UnimplementedLedgerServer
	node       *engine.Raft
	ledger     *accounts.Ledger
	dispatcher *dispatcher
}

func newService(node *engine.Raft, ledger *accounts.Ledger) *service {
	return &service{node: node, ledger: ledger, dispatcher: &dispatcher{ledger: ledger}}
}

func (s *service) OpenSession(ctx context.Context, _ *pb.OpenSessionRequest) (*pb.OpenSessionResponse, error) {
	session, err := s.node.OpenSession(ctx, engine.Forwarding())
	if err != nil {
		return nil, statusOf(err)
	}
	return &pb.OpenSessionResponse{Session: uint64(session.ID())}, nil
}

func (s *service) CloseSession(ctx context.Context, r *pb.CloseSessionRequest) (*pb.CloseSessionResponse, error) {
	session, err := engine.ResumeSession(s.node, engine.SessionState{ID: engine.SessionID(r.Session), Next: 1}, engine.Forwarding())
	if err != nil {
		return nil, invalid("session %d, want one from OpenSession", r.Session)
	}
	if err := session.Close(ctx); err != nil {
		return nil, statusOf(err)
	}
	return &pb.CloseSessionResponse{}, nil
}

// Post puts all transfers into one entry, so they share the cost of Raft and have one outcome.
func (s *service) Post(ctx context.Context, r *pb.PostRequest) (*pb.PostResponse, error) {
	if r.Session == 0 || r.Serial == 0 {
		return nil, invalid("session %d and serial %d, want a session from OpenSession and a serial from 1", r.Session, r.Serial)
	}
	if err := pb.CheckTransfers(r.Transfers...); err != nil {
		return nil, err
	}
	command := accounts.NewCommand(len(r.Transfers))
	for _, t := range r.Transfers {
		command = accounts.Append(command, accounts.Transfer{From: t.From, To: t.To, Amount: t.Amount})
	}

	// The session is the client's, so any node recognizes a repeated request. A SessionPool would
	// cover only this node's own retries.
	answer, err := s.node.ProposeOnce(ctx, engine.SessionID(r.Session), r.Serial, command)
	if err != nil {
		return nil, statusOf(err)
	}
	results, ok := accounts.Results(command, answer.Data)
	if !ok {
		return nil, status.Errorf(codes.AlreadyExists, "serial %d was used for other transfers; these were not applied", r.Serial)
	}
	response := &pb.PostResponse{Results: make([]pb.Result, len(results))}
	for i, result := range results {
		response.Results[i] = pb.Result(result) // the enum has the same numbers
	}
	return response, nil
}

func (s *service) GetBalances(ctx context.Context, r *pb.GetBalancesRequest) (*pb.GetBalancesResponse, error) {
	if n := len(r.Accounts); n == 0 || n > pb.ItemsMax {
		return nil, invalid("%d accounts, want 1 to %d", n, pb.ItemsMax)
	}
	if err := s.prepareRead(ctx, r.Accounts...); err != nil {
		return nil, err
	}
	return &pb.GetBalancesResponse{Balances: s.ledger.Balances(r.Accounts...)}, nil
}

func (s *service) Watch(r *pb.WatchRequest, stream pb.Ledger_WatchServer) error {
	// A client that comes from another node must not see an older balance here.
	ctx, cancel := context.WithTimeout(stream.Context(), callTimeout)
	defer cancel()
	if err := s.prepareRead(ctx, r.Account); err != nil {
		return cmp.Or(context.Cause(stream.Context()), err)
	}
	w := s.dispatcher.add(r.Account)
	defer s.dispatcher.remove(w)
	for {
		select {
		case balance := <-w.newest:
			if err := stream.Send(&pb.WatchResponse{Balance: balance}); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		}
	}
}

// prepareRead checks accounts, and waits until this node has applied every answered write.
func (s *service) prepareRead(ctx context.Context, wanted ...uint32) error {
	if highest := slices.Max(wanted); highest > accounts.Last {
		return invalid("account %d, want 0 to %d", highest, accounts.Last)
	}
	if _, err := s.node.EnsureLinearizable(ctx); err != nil {
		return statusOf(err)
	}
	return nil
}

func (s *service) GetRole(context.Context, *pb.GetRoleRequest) (*pb.GetRoleResponse, error) {
	leader, known := s.node.Leader()
	return &pb.GetRoleResponse{Leader: known && leader.ID == s.node.NodeID()}, nil
}
