package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// handling is what a client does after the first attempt at a transfer.
type handling string

const (
	answered     handling = "returns the result"
	repeated     handling = "repeats the request, which may have paid"
	repeatedSafe handling = "repeats the request, which has not paid"
	moved        handling = "moves the request to a new session"
	unknown      handling = "gives up with ErrUnknown"
	unpaid       handling = "gives up, and reports that nothing was paid"
)

var handlings = map[codes.Code]handling{
	codes.OK:                 answered,
	codes.Canceled:           repeated,
	codes.Unknown:            repeated,
	codes.InvalidArgument:    unpaid,
	codes.DeadlineExceeded:   repeated,
	codes.NotFound:           unknown,
	codes.AlreadyExists:      unpaid,
	codes.PermissionDenied:   unknown,
	codes.ResourceExhausted:  repeated,
	codes.FailedPrecondition: moved,
	codes.Aborted:            repeated,
	codes.OutOfRange:         unknown,
	codes.Unimplemented:      unknown,
	codes.Internal:           repeated,
	codes.Unavailable:        repeated,
	codes.DataLoss:           repeated,
	codes.Unauthenticated:    unknown,
}

func TestEveryCode(t *testing.T) {
	code := codes.OK
	for ; !strings.HasPrefix(code.String(), "Code("); code++ {
		if handlings[code] == "" {
			t.Errorf("the table lacks %v", code)
			continue
		}
		wantHandling(t, scriptedError(code), handlings[code])
	}
	wantHandling(t, scriptedError(code), unknown) // one that gRPC may add
	wantHandling(t, errRefused, repeatedSafe)
	wantHandling(t, io.ErrUnexpectedEOF, repeated)
}

// wantHandling ends a transfer's first attempt with first. If the client repeats the request, it
// finds its session gone, and so has to show whether the first attempt may have paid.
func wantHandling(t *testing.T, first error, want handling) {
	withClient(t, 0, func(f fixture) {
		c := f.begin(1)
		f.wantRequest(1, 1, 1)
		f.answers <- first
		f.answers <- scriptedError(codes.FailedPrecondition)
		f.answers <- nil
		err := <-c.done
		var sessions []uint64
		for len(f.requests) > 0 {
			sessions = append(sessions, (<-f.requests).Session)
		}
		outcome := "paid"
		if errors.Is(err, ErrUnknown) {
			outcome = "unknown"
		} else if err != nil {
			outcome = "unpaid"
		}
		seen := fmt.Sprint(outcome, sessions)
		got := map[string]handling{
			"paid[]": answered, "unknown[1]": repeated, "paid[1 2]": repeatedSafe,
			"paid[2 3]": moved, "unknown[]": unknown, "unpaid[]": unpaid,
		}[seen]
		if got != want {
			f.Errorf("after %v the client %s (%s), want: %s", first, got, seen, want)
		}
	})
}

// resetStreams is an HTTP/2 server that reads each request, and then resets its stream.
func resetStreams(conn net.Conn, code uint32) {
	const prefaceBytes, headerBytes, data, reset, settings = 24, 9, 0, 3, 4
	defer conn.Close()
	io.CopyN(io.Discard, conn, prefaceBytes)
	conn.Write([]byte{0, 0, 0, settings, 0, 0, 0, 0, 0})
	for header := make([]byte, headerBytes); ; {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(header)>>8))
		if header[3] == data {
			frame := append([]byte{0, 0, 4, reset, 0}, header[5:]...)
			conn.Write(binary.BigEndian.AppendUint32(frame, code))
		}
	}
}

func TestEveryStreamReset(t *testing.T) {
	// HTTP/2 defines the codes 0 to 13.
	const inadequateSecurity, undefined = 12, 14
	for code := range uint32(undefined + 1) {
		var reset error
		synctest.Test(t, func(t *testing.T) {
			listener := bufconn.Listen(1 << 10)
			go func() { resetStreams(must(listener.Accept()), code) }()
			conn := must(grpc.NewClient("passthrough:///proxy", grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })))
			ledger := pb.NewLedgerClient(conn)
			if _, reset = ledger.Post(t.Context(), &pb.PostRequest{}); !strings.Contains(fmt.Sprint(reset), "RST_STREAM") {
				t.Errorf("code %d: got %v, want a reset", code, reset)
			}

			// A closed connection has the code of a reset, but is not worth another attempt.
			conn.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := Repeat(ctx, ledger.GetRole, &pb.GetRoleRequest{}); ctx.Err() != nil || status.Code(err) != codes.Canceled {
				t.Errorf("on a closed connection: %v", err)
			}
		})
		if code == inadequateSecurity {
			wantHandling(t, reset, unknown)
		} else {
			wantHandling(t, reset, repeated)
		}
	}
}
