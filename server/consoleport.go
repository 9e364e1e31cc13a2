package server

import (
	"context"
	"net/http"
	"sync"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/server/console/login"
	"github.com/holt-project/holt/server/console/port"
	"github.com/holt-project/holt/server/transport/forward"
)

// newConsolePort adds the route that creates login links to own. The console's port needs the API handler, which does not
// exist yet, so newConsolePort returns a function that creates the service later.
func newConsolePort(cfg *Config, m *member, users access, own handlers) func(api http.Handler) service {
	self := m.ownAPI(cfg)
	logins := &login.Logins{Store: m.store, Linearize: m.log().Linearize, Writer: self, Tokens: users.bearers}
	p := port.New(port.Config{Options: cfg.Console, Bind: cfg.Bind, VirtualIP: cfg.sharedIP(), ExternalIP: cfg.externalIP().ListenIP(),
		Store: m.store, Logins: logins, Issuers: users.issuers, Log: cfg.Log})
	own[gate.PathLink] = forward.Handler{Serve: p.ServeLink}
	shouldCollect := func() bool {
		_, _, isLeader := m.raft.Leader()
		return isLeader && !cfg.NoControllers
	}
	return func(api http.Handler) service {
		return func(ctx context.Context) {
			defer self.Close()
			var wg sync.WaitGroup
			wg.Go(func() { logins.Collect(ctx, shouldCollect, cfg.Log) })
			p.Run(ctx, api)
			wg.Wait()
		}
	}
}
