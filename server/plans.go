package server

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/customresources"
	"github.com/holt-project/holt/server/plan"
	"github.com/holt-project/holt/server/scheduler"
)

// planHandler wires holt plan. The server of a fork has no Raft, so its parts cannot write to the cluster.
func planHandler(s *server, authz *auth.Authorizer) *plan.Handler {
	wire := func(store *fsm.Store, log *plan.Log) (plan.Parts, error) {
		fork := &server{cfg: s.cfg, kinds: new(*s.kinds), store: store, fields: s.fields, services: s.services}
		fork.kinds.Extend(customresources.NewCatalog(store, s.services).Kinds)
		chain, err := newAdmission(fork, log, authz)
		return plan.Parts{Kinds: fork.kinds, Fields: s.fields, Admission: chain, Authz: authz,
			Controllers: append(workloadControllers(fork.kinds, s.creds.AuthorityPEM), scheduler.New())}, err
	}
	return &plan.Handler{Store: s.store, Linearize: replicated{s.raft}.Linearize, Wire: wire}
}
