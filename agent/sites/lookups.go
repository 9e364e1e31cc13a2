package sites

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// resolveInterval is how often a host is looked up. In a namespace with many hosts, the interval is intervalPerHost
	// times their number instead.
	resolveInterval = 10 * time.Second
	intervalPerHost = 50 * time.Millisecond
	// parallelLookups bounds the sockets that the hosts of one namespace hold.
	parallelLookups = 64
	// maxAddresses bounds the addresses of one host.
	maxAddresses = 256
	// maxFailures is the number of failed lookups after which a host that never had an answer counts as missing.
	maxFailures = 30
)

// lookups resolves hosts in the background. One goroutine calls update.
type lookups struct {
	lookup   func(ctx context.Context, network, host string) ([]netip.Addr, error)
	log      *slog.Logger
	answered func()

	running    map[external.Target]*lookup
	namespaces map[string]*lookupShare
	wg         sync.WaitGroup
}

type lookup struct {
	cancel context.CancelFunc
	addrs  atomic.Pointer[[]netip.Addr] // nil until the first answer
	failed atomic.Bool                  // the last lookup has failed
}

// lookupShare paces the lookups of a namespace.
type lookupShare struct {
	hosts     atomic.Int64
	semaphore chan struct{}
}

// update sets the targets to resolve. It returns the addresses of those whose first lookup has completed.
func (ls *lookups) update(ctx context.Context, targets map[external.Target]bool) map[external.Target][]netip.Addr {
	if ls.running == nil {
		ls.running = map[external.Target]*lookup{}
		ls.namespaces = map[string]*lookupShare{}
	}
	for t := range targets {
		if ls.running[t] == nil {
			ls.start(ctx, t)
		}
	}
	answers := map[external.Target][]netip.Addr{}
	for t, l := range ls.running {
		if !targets[t] {
			l.cancel()
			delete(ls.running, t)
			if ls.namespaces[t.Namespace].hosts.Add(-1) == 0 {
				delete(ls.namespaces, t.Namespace)
			}
		} else if addrs := l.addrs.Load(); addrs != nil {
			answers[t] = *addrs
		}
	}
	return answers
}

func (ls *lookups) start(ctx context.Context, t external.Target) {
	if ls.namespaces[t.Namespace] == nil {
		ls.namespaces[t.Namespace] = &lookupShare{semaphore: make(chan struct{}, parallelLookups)}
	}
	l := new(lookup)
	share := ls.namespaces[t.Namespace]
	share.hosts.Add(1)
	ctx, l.cancel = context.WithCancel(ctx)
	ls.running[t] = l
	ls.wg.Go(func() { ls.keepResolving(ctx, t.Host, l, share) })
}

// keepResolving looks a host up periodically until ctx is done. It keeps the last addresses while the name server is down.
func (ls *lookups) keepResolving(ctx context.Context, host string, l *lookup, share *lookupShare) {
	failures := 0
	for {
		select {
		case share.semaphore <- struct{}{}:
		case <-ctx.Done():
			return
		}
		addrs, err := ls.lookup(ctx, "ip", host)
		<-share.semaphore
		if ctx.Err() != nil {
			return
		}
		failures++
		if err == nil {
			failures = 0
		} else if failures == 1 {
			ls.log.Warn("cannot resolve the external host of a site", "name", host, "error", err)
		}
		// Every error is retried after the interval. Any error but a failed name server stores an empty list. So do
		// maxFailures errors in a row for a host that has never had an answer.
		dnsErr, ok := errors.AsType[*net.DNSError](err)
		nameServerFailed := ok && !dnsErr.IsNotFound
		giveUp := failures >= maxFailures && l.addrs.Load() == nil
		if !nameServerFailed || giveUp {
			l.addrs.Store(new(addrs[:min(len(addrs), maxAddresses)]))
		}
		l.failed.Store(err != nil)
		ls.answered()

		interval := max(resolveInterval, time.Duration(share.hosts.Load())*intervalPerHost)
		sleep.For(ctx, interval) // if ctx ends first, the next round returns
	}
}

// unresolved yields the targets that have no address, because their lookups fail.
func (ls *lookups) unresolved(yield func(external.Target) bool) {
	for t, l := range ls.running {
		addrs := l.addrs.Load()
		hasAddress := addrs != nil && len(*addrs) > 0
		if l.failed.Load() && !hasAddress && !yield(t) {
			return
		}
	}
}
