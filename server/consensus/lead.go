package consensus

import (
	"context"

	"github.com/holt-project/holt/internal/sleep"
)

// Lead calls services each time this server has become the leader and has applied all earlier committed entries. The
// context passed to services is canceled when leadership ends, and Lead waits for services to return before it calls it
// again. If services returns early, it is not called again until this server wins another election. Lead returns when ctx
// ends or the server closes. Only one Lead may run at a time.
func (s *Server) Lead(ctx context.Context, services func(context.Context)) {
	s.leadership.lead(ctx, services)
}

func (l *leadership) lead(ctx context.Context, services func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(l.life.ctx, cancel)
	defer stop()

	done := make(chan struct{})
	loop := func() {
		defer close(done)
		for {
			term, ok := l.awaitLeadership(ctx)
			if !ok {
				return
			}
			l.leadTerm(ctx, term, services)
		}
	}
	started := l.life.spawn(loop) // so that Close waits for the services
	if started {
		<-done
	}
}

// awaitLeadership waits until this server is the leader and has applied all committed entries. ok is false if ctx ends
// first. If settle fails, it tries again.
func (l *leadership) awaitLeadership(ctx context.Context) (term uint64, ok bool) {
	for ctx.Err() == nil {
		changed := l.changed.wait()
		if !l.leads() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		bounded, cancel := l.life.bounded(ctx)
		term, err := l.settle(bounded)
		cancel()
		if err == nil {
			return term, true
		}
		sleep.OrWake(ctx, retryDelay, changed)
	}
	return 0, false
}

// leadTerm runs services for as long as this server leads in term.
func (l *leadership) leadTerm(ctx context.Context, term uint64, services func(context.Context)) {
	l.cfg.Log.Info("this server became the leader", "term", term)
	leading, cancel := context.WithCancel(ctx)
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		services(leading)
	}()
	for ctx.Err() == nil {
		changed := l.changed.wait()
		if !l.leads() || l.raft.CurrentTerm() != term {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	cancel()
	<-returned
	l.cfg.Log.Info("this server stopped being the leader", "term", term)
}
