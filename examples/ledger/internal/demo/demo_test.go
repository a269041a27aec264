package demo

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/millrace/millrace/examples/ledger/client"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// model is a cluster of three nodes in memory, into which a test plants bugs.
type model struct {
	mu        sync.Mutex
	balances  [3][accounts + 1]int64
	overdraws bool
	// paysTwice makes the second node repeat the next payment.
	paysTwice bool
	// before runs at the start of each Post, and may delay it or fail it.
	before func() error
}

type modelNode struct {
	pb.LedgerClient
	*model
	index int
}

func (modelNode) OpenSession(context.Context, *pb.OpenSessionRequest, ...grpc.CallOption) (*pb.OpenSessionResponse, error) {
	return &pb.OpenSessionResponse{Session: 1}, nil
}

func (modelNode) CloseSession(context.Context, *pb.CloseSessionRequest, ...grpc.CallOption) (*pb.CloseSessionResponse, error) {
	return &pb.CloseSessionResponse{}, nil
}

// GetRole is the first call of every fault. It heals the second node, as a snapshot would.
func (n modelNode) GetRole(context.Context, *pb.GetRoleRequest, ...grpc.CallOption) (*pb.GetRoleResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.balances[1] = n.balances[0]
	return nil, errors.New("the model has no process to kill")
}

func (n modelNode) Post(_ context.Context, r *pb.PostRequest, _ ...grpc.CallOption) (*pb.PostResponse, error) {
	if err := n.before(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	response := &pb.PostResponse{}
	for _, t := range r.Transfers {
		if t.From != 0 && t.Amount > n.balances[0][t.From] && !n.overdraws {
			response.Results = append(response.Results, pb.Result_RESULT_OVERDRAFT)
			continue
		}
		payers := []int{0, 1, 2}
		if n.paysTwice && t.From != t.To {
			payers, n.paysTwice = append(payers, 1), false
		}
		for _, node := range payers {
			n.balances[node][t.From] -= t.Amount
			n.balances[node][t.To] += t.Amount
		}
		response.Results = append(response.Results, pb.Result_RESULT_OK)
	}
	return response, nil
}

func (n modelNode) GetBalances(_ context.Context, r *pb.GetBalancesRequest, _ ...grpc.CallOption) (*pb.GetBalancesResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	response := &pb.GetBalancesResponse{}
	for _, account := range r.Accounts {
		response.Balances = append(response.Balances, n.balances[n.index][account])
	}
	return response, nil
}

// newModelDemo returns a demo with funded accounts, whose measurement begins now.
func newModelDemo(t *testing.T) (*demo, *model) {
	m := &model{before: func() error { return nil }}
	d := &demo{rate: 100, meter: newMeter(io.Discard, 1), paced: newMeter(io.Discard, 1)}
	for i, name := range []string{"first", "second", "third"} {
		d.cluster = append(d.cluster, &Node{LedgerClient: modelNode{model: m, index: i}, Address: name})
	}
	d.ledger = d.cluster[0]
	if err := d.fund(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.meter.start(time.Now())
	d.paced.start(time.Now())
	return d, m
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want one with %q", err, want)
	}
}

func TestDoublePaymentIsFoundBeforeAFaultHidesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, m := newModelDemo(t)
		d.rest, d.end = time.Second, time.Now().Add(time.Minute)
		m.paysTwice = true
		if err := d.post(t.Context(), &client.Session{Ledger: d.ledger}, []*pb.Transfer{{From: 1, To: 2, Amount: 1}}); err != nil {
			t.Fatal(err)
		}
		d.meter.answeredAt = d.end // no client runs, so the fault must not wait for an answer
		wantError(t, d.injectFaults(t.Context()), "on node second, but the answers add up to")
	})
}

func TestAuditFindsALedgerThatOverdraws(t *testing.T) {
	d, m := newModelDemo(t)
	if err := d.audit(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.overdraws = true
	wantError(t, d.audit(t.Context()), "is overdrawn, with -1")
}

// paceFor runs the caller at a fixed rate.
func paceFor(t *testing.T, d *demo, length time.Duration) error {
	running, stop := context.WithTimeout(t.Context(), length)
	defer stop()
	return d.pace(t.Context(), running, d.ledger)
}

func TestPauseDelaysEveryTransferThatIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, m := newModelDemo(t)
		// The cluster stands still from shortly before the end of the run until after it.
		frozen, thawed := time.Now().Add(1500*time.Millisecond), time.Now().Add(2300*time.Millisecond)
		m.before = func() error {
			if !time.Now().Before(frozen) {
				time.Sleep(time.Until(thawed))
			}
			return nil
		}
		if err := errors.Join(paceFor(t, d, 1995*time.Millisecond), d.audit(t.Context())); err != nil {
			t.Fatal(err)
		}
		// The last 50 transfers waited 800 ms, 790 ms, and so on.
		h := d.paced.requests
		if count, p90 := h.TotalCount(), h.ValueAtPercentile(90)/1000; count != 200 || p90 != 600 {
			t.Errorf("%d transfers with a p90 of %d ms, want 200 and 600 ms", count, p90)
		}
	})
}

func TestTransferWithoutAnAnswerFailsTheRun(t *testing.T) {
	for _, code := range []codes.Code{codes.ResourceExhausted, codes.Unavailable} { // not paid, and unknown
		synctest.Test(t, func(t *testing.T) {
			d, m := newModelDemo(t)
			m.before = func() error { return status.Error(code, "planted") }
			wantError(t, paceFor(t, d, time.Second), "the caller at -rate 100 failed")
		})
	}
}

func TestBadRateFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	for flags, want := range map[string]string{
		"-rate -1":                       "-rate -1, want",
		"-rate 100001":                   "-rate 100001, want",
		"-rate 1 -rate-hlog missing/a":   "-rate-hlog:",
		"-rate 1 -hlog a -rate-hlog ./a": "is the file of -hlog",
	} {
		// Without its directory, a demo that accepted the flags would still start no node.
		wantError(t, Run(t.Context(), strings.Fields(flags+" -dir missing")), want)
	}
}
