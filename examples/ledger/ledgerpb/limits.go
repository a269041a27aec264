package ledgerpb

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// ItemsMax limits the transfers or accounts of a request.
	ItemsMax = 8192
	// LastAccount is the highest account.
	LastAccount = 1<<20 - 1
	// RefusalSuffix ends the message of a ResourceExhausted with which a node refuses a call. It
	// tells clients that the call had no effect, so it must not change.
	RefusalSuffix = "; try again later"
)

// CheckTransfers returns the status InvalidArgument unless a request may have these transfers.
func CheckTransfers(transfers ...*Transfer) error {
	if n := len(transfers); n == 0 || n > ItemsMax {
		return status.Errorf(codes.InvalidArgument, "%d transfers, want 1 to %d", n, ItemsMax)
	}
	for i, t := range transfers {
		if t.GetAmount() <= 0 || max(t.From, t.To) > LastAccount {
			return status.Errorf(codes.InvalidArgument, "transfers[%d] moves %d from account %d to %d, want an amount above 0 and accounts up to %d",
				i, t.GetAmount(), t.GetFrom(), t.GetTo(), LastAccount)
		}
	}
	return nil
}
