package admin

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/brief"
)

// DeleteGroup asks for a step in deleting the group that the request names. Each step is safe to
// repeat.
type DeleteGroup struct {
	// Step is "dissolve", for the leader (see [engine.Raft.Dissolve]), and then "delete", for each
	// host, beginning with that one. Without it nothing changes.
	Step string `json:"step,omitempty"`
}

// The values of [DeleteGroup].Step.
const (
	StepDissolve = "dissolve"
	StepDelete   = "delete"
)

// GroupDeleted is the answer to a [DeleteGroup].
type GroupDeleted struct {
	Cluster string         `json:"cluster"`
	Group   engine.GroupID `json:"group"`
	Node    engine.NodeID  `json:"node"`
	Has     bool           `json:"has"`     // the group is open on this host, or has data there
	Deleted bool           `json:"deleted"` // by this request or earlier
	// Unfinished says why snapshots of a deleted group are left; it is empty if none is.
	Unfinished string `json:"unfinished,omitempty"`
}

// deleteGroup differs from other requests in that the group need not be open.
func (g *groups) deleteGroup(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callMax)
	defer cancel()
	answer, err := g.takeDeleteStep(r.WithContext(ctx))
	if err != nil {
		refuse(w, err)
		return
	}
	writeJSON(w, http.StatusOK, answer)
}

func (g *groups) takeDeleteStep(r *http.Request) (answer GroupDeleted, err error) {
	if g.host == nil || g.cfg.DeleteGroup == nil {
		return answer, refusedf("this program does not allow deleting groups: it must serve admin.NewHost with Config.DeleteGroup")
	}
	name := r.URL.Query().Get("group")
	id, err := strconv.ParseUint(name, 10, 64)
	if err != nil || id == 0 {
		return answer, refusedf("group %s can't be deleted, want the ID of a group", brief.Quote(name))
	}
	var request DeleteGroup
	if err := readBody(r, &request); err != nil {
		return answer, err
	}
	group := engine.GroupID(id)
	switch request.Step {
	case "":
	case StepDissolve:
		var h *handler
		if h, err = g.of(r); err == nil {
			err = h.node.Dissolve(r.Context())
		}
	case StepDelete:
		if g.holding(group).Has {
			err = g.cfg.DeleteGroup(group)
			if err == nil && g.holding(group).Has {
				err = refusedf("the host still has group %d: the program's Config.DeleteGroup must call Host.Abandon, and not open the group again", group)
			}
		}
	default:
		err = refusedf("the step is %s, want %q, %q or none", brief.Quote(request.Step), StepDissolve, StepDelete)
	}
	answer = g.holding(group)
	if err != nil || !answer.Deleted {
		return answer, err
	}
	// An earlier request may have left snapshots. Only the step that must delete them fails for
	// that.
	if err = g.host.FinishRemoval(group); err != nil && request.Step != StepDelete {
		answer.Unfinished = err.Error()
		return answer, nil
	}
	return answer, err
}

// holding says what the host has of a group.
func (g *groups) holding(group engine.GroupID) GroupDeleted {
	now := GroupDeleted{Cluster: g.host.ClusterID(), Group: group, Node: g.host.NodeID()}
	all := g.host.Groups()
	if i := slices.IndexFunc(all, func(s engine.GroupStatus) bool { return s.Group == group }); i >= 0 {
		now.Has, now.Deleted = !all[i].Removed, all[i].Removed
	}
	return now
}
