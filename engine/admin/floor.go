package admin

import (
	"net/http"

	"github.com/millrace/millrace/engine"
)

// LiftFloor asks why a node with a restored disk does not vote, and can allow it to; see
// [engine.Trigger.LiftFloor].
type LiftFloor struct {
	// AcceptLoss lifts the floor, although acknowledged writes may be lost. Without it nothing
	// changes.
	AcceptLoss bool `json:"accept_loss,omitempty"`
}

// FloorLifted is the answer to a [LiftFloor]. It describes the node as it was before.
type FloorLifted struct {
	Node   engine.NodeID  `json:"node"`
	Below  bool           `json:"below"`           // a floor kept it from voting
	Floor  string         `json:"floor,omitempty"` // the last entry that may be lost; absent if unknown
	Last   string         `json:"last,omitempty"`  // the last entry that the node has
	Lifted bool           `json:"lifted"`
	Group  engine.GroupID `json:"group,omitempty"`
}

func (h *handler) liftFloor(r *http.Request) (any, error) {
	var request LiftFloor
	if err := readBody(r, &request); err != nil {
		return nil, err
	}
	floor, below := h.node.Floor()
	answer := FloorLifted{Node: h.node.NodeID(), Group: h.node.Group(), Below: below, Lifted: below && request.AcceptLoss}
	if below {
		answer.Last = floor.Last.String()
	}
	if floor.Entry != (engine.LogID{}) {
		answer.Floor = floor.Entry.String()
	}
	if !answer.Lifted {
		return answer, nil
	}
	return answer, h.node.Trigger().LiftFloor(r.Context())
}
