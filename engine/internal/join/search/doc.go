// Package search asks at the addresses in Config.Join, in place of a person who would enter the
// members of a cluster.
//
// A [Joiner] looks for a place in a cluster for a node that belongs to none, and takes part in
// forming the first one as package join says. A [Finder] looks for the members of a cluster that
// have moved. The joiners of a host take turns through [Shared].
package search

import (
	"context"

	"github.com/millrace/millrace/codec"
)

// Ask asks the node at an address, and returns its handshake and answer.
type Ask func(ctx context.Context, address string, request []byte) (codec.Handshake, []byte, error)
