package server

import (
	"context"
	"net/http"
	"sync"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/server/console/login"
	"github.com/holt-project/holt/server/console/port"
)

// newConsolePort adds the route of links to own. It returns a function that makes the port's service, once the API exists.
func newConsolePort(cfg *Config, m *member, users access, own routes) func(api http.Handler) service {
	self := m.ownAPI(cfg)
	logins := &login.Logins{Store: m.store, Linearize: m.log().Linearize, Writer: self, Tokens: users.bearers}
	p := port.New(port.Config{Options: cfg.Console, Bind: cfg.Bind, VirtualIP: cfg.VirtualIP, Store: m.store, Logins: logins,
		Issuers: users.issuers, Log: cfg.Log})
	own.streams[gate.PathLink] = p.ServeLink
	collects := func() bool {
		_, _, leads := m.raft.Leader()
		return leads && !cfg.NoControllers
	}
	return func(api http.Handler) service {
		return func(ctx context.Context) {
			defer self.Close()
			var wg sync.WaitGroup
			wg.Go(func() { logins.Collect(ctx, collects, cfg.Log) })
			p.Run(ctx, api)
			wg.Wait()
		}
	}
}
