package server

import "github.com/holt-project/holt/server/history/logs"

// addLogs wires the merged logs of an app.
func (r routes) addLogs(cfg *Config, m *member, users access, c *clients) {
	r.streams[logs.Path] = logs.New(logs.Config{Store: m.store, Linearize: m.state().Linearize, Authz: users.authz,
		Agent: c.agents.Agent, NoHistory: cfg.NoHistory}).Serve
}
