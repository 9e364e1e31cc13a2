package server

import (
	"context"
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/listener"
	"github.com/holt-project/holt/server/overview"
)

// apiStart holds clients back until the server has caught up. The routes to join and to diagnose work without a leader.
func apiStart(raft *consensus.Server) api.Start {
	return api.Start{CaughtUp: raft.CaughtUp,
		Early: []string{join.PathCA, join.PathJoin, join.PathRenew, join.PathMembers, join.PathStatus, overview.Path, pathMetrics}}
}

// openingAfter is how long connections wait for the real API. Most servers have read their data folder by then.
const openingAfter = time.Second

// answerWhileOpening tells clients that the server is reading its data folder, until stop is called.
func answerWhileOpening(l *listener.Listener, cfg api.Config) (stop func()) {
	cfg.Start.CaughtUp = func(context.Context) error {
		return fmt.Errorf("%w: it reads its data folder; its log shows the progress", consensus.ErrCatchingUp)
	}
	web, served := newHTTPServer(api.Opening(cfg), l.TLS().Clone(), cfg.Log), make(chan struct{})
	web.http.SetKeepAlivesEnabled(false)
	timer := time.AfterFunc(openingAfter, func() {
		defer close(served)
		_ = web.http.Serve(l.BorrowAPI()) // ends with the shutdown
	})
	return func() {
		defer web.cancelRequests()
		if !timer.Stop() {
			web.shutdown()
			<-served
		}
	}
}

// startProblems reports a server that has not caught up.
func startProblems(raft *consensus.Server) []overview.OwnProblem {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	if err := raft.CaughtUp(now); err != nil {
		return []overview.OwnProblem{{Severity: overview.Warning, Reason: "serves no clients: " + err.Error(), Command: "holt member list"}}
	}
	return nil
}
