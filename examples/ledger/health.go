package main

import (
	"context"
	"time"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/millrace/millrace/engine"
	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

const healthInterval = 200 * time.Millisecond

// healthServer is gRPC's health service, fed by [engine.Raft.Ready].
type healthServer struct{ *health.Server }

func (h healthServer) update(ctx context.Context, node *engine.Raft) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	state := healthpb.HealthCheckResponse_SERVING
	if node.Ready(ctx) != nil {
		state = healthpb.HealthCheckResponse_NOT_SERVING
	}
	h.SetServingStatus("", state)
	h.SetServingStatus(pb.Ledger_ServiceDesc.ServiceName, state)
}

// Watch ends with NOT_SERVING when the server stops. gRPC's own method may see the end of its
// stream before that status.
func (h healthServer) Watch(r *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	err := h.Server.Watch(r, stream)
	if context.Cause(stream.Context()) != errStopping {
		return err
	}
	stream.Send(&healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING})
	return errStopping
}
