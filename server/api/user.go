package api

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/forward"
)

// forwardedCaller returns what another server needs to know to act on the user's behalf.
func (r *request) forwardedCaller() forward.Caller {
	return forward.Caller{User: r.user, Impersonator: r.impersonator}
}

// userOf returns the user that the log records for an op of the request. The frequent writes that the history does not
// attribute get none: Leases, Events, and the statuses that nodes report.
func (r *request) userOf(op fsm.Op) string {
	switch {
	case op.Verb == fsm.Void, op.Resource == "leases.coordination.k8s.io", op.Resource == "events":
		return ""
	case r.impersonator != "":
		return holtapi.Impersonation(r.impersonator, r.user.Name)
	case r.info.Subresource == "status" && r.user.In(auth.NodesGroup):
		return ""
	}
	return r.user.Name
}
