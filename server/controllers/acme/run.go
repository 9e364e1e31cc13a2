package acme

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const (
	// passPause is the delay between two passes, which lets one pass handle a burst of changes.
	passPause = 50 * time.Millisecond
	// writeRetryDelay is the delay after a failed write of a record. This backoff is kept in memory, because it cannot be
	// stored in the record.
	writeRetryDelay = 5 * time.Second
	// maxSleep limits how late a renewal can be after the clock jumps or the machine is suspended.
	maxSleep = 10 * time.Minute
)

// Config connects the loop to its server.
type Config struct {
	Store   *fsm.Store
	Writer  controllers.Writer
	Sources []acmestate.Source
	// Serving lists the healthy nodes that serve sites.
	Serving func(fsm.View) []*corev1.Node
	// Confirm returns once the node serves the state of the revision.
	Confirm   func(ctx context.Context, node *corev1.Node, revision uint64) error
	UserAgent string
	Log       *slog.Logger
}

// loop is the state of one term as leader. Only one goroutine uses it.
type loop struct {
	cfg       Config
	secrets   secrets
	publisher *publisher
	txt       *txtRecords
	attempts  *pool
	budgets   orderBudgets

	settingsObjects [2]*fsm.Object
	settings        acmestate.Settings
	issuer          *issuer // nil while ACME is off

	resources []string // of the sources
	stamps    []fsm.Stamp
	entries   map[fsm.Key]*entry // by the key of the record
}

// Run obtains and renews certificates until ctx ends. It returns after all attempts have ended.
func Run(ctx context.Context, cfg Config) {
	cfg.Log = cfg.Log.With("controller", component)
	store := secrets{cfg.Store.View, cfg.Writer}
	l := &loop{
		cfg:       cfg,
		secrets:   store,
		publisher: &publisher{secrets: store, serving: cfg.Serving, confirm: cfg.Confirm},
		txt:       &txtRecords{secrets: store},
		attempts:  newPool(),
		budgets:   orderBudgets{},
		resources: []string{certManagerCertificates, "namespaces"},
		entries:   map[fsm.Key]*entry{},
	}
	for _, source := range cfg.Sources {
		l.resources = append(l.resources, source.Resources...)
	}

	var cleaning sync.WaitGroup
	defer cleaning.Wait()
	cleaning.Go(func() { l.txt.keepClean(ctx, cfg.Store, cfg.Log) })
	defer l.closeIssuer()
	for {
		woken := l.attempts.untilNextResult(ctx)
		seen, again := l.pass(ctx)
		watched := []string{"secrets"}
		if l.issuer != nil {
			watched = append(watched, l.resources...)
		}
		until, cancel := context.WithDeadline(woken, again)
		_ = cfg.Store.WaitChange(until, seen, watched...) // the next pass handles every cause
		cancel()
		if !sleep.For(ctx, passPause) {
			return
		}
	}
}

// pass plans the changed entries, and starts attempts. It returns the revision that it saw, and the time of the next pass.
func (l *loop) pass(ctx context.Context) (seen uint64, again time.Time) {
	seen = l.cfg.Store.View().Revision() // read first, so that any change during this pass triggers another one
	// Invalid settings are logged, and turn ACME off.
	l.loadSettings()
	now := time.Now()
	// If an attempt could not store its outcome, pauseOnError logs that and delays the entry. The pass goes on.
	for key, err := range l.attempts.collect(now) {
		l.entries[key].decision = nil
		l.pauseOnError(ctx, key, err)
	}
	v := l.cfg.Store.View()
	l.loadWanted(v)
	again = now.Add(maxSleep)

	var writes []controllers.Planned
	var ready []fsm.Key
	for key, e := range l.entries {
		switch {
		case l.attempts.running[key] != nil:
			continue
		case e.pausedUntil.After(now):
			again = earliest(again, e.pausedUntil)
			continue
		}
		// decide leaves the decision nil after an error, so the first case below logs the error and pauses the entry.
		changes, err := e.decide(v, key, l.settings, now)
		switch d := e.decision; {
		case d == nil: // the pass after the write decides again
			l.pauseOnError(ctx, key, err)
			writes = append(writes, controllers.Planned{Key: key, Plan: changes})
			again = now
		case e.wanted == nil && e.record == nil:
			delete(l.entries, key)
		case d.order != nil || d.check:
			ready = append(ready, key)
		case !d.again.IsZero():
			again = earliest(again, d.again)
		}
	}

	onFailure := func(key fsm.Key, err error) { l.pauseOnError(ctx, key, err) }
	controllers.CarryOut(ctx, l.cfg.Writer, component, l.cfg.Store.View, writes, onFailure)
	if err := l.publisher.prune(ctx); err != nil && ctx.Err() == nil {
		l.cfg.Log.Warn("cannot remove the challenges of finished orders; will retry", "error", err)
		again = earliest(again, now.Add(writeRetryDelay))
	}
	if l.attempts.pausedUntil.After(now) {
		return seen, earliest(again, l.attempts.pausedUntil)
	}
	return seen, l.start(ctx, ready, now, again)
}

// pauseOnError logs err, if there is one, and leaves the entry alone for writeRetryDelay.
func (l *loop) pauseOnError(ctx context.Context, key fsm.Key, err error) {
	if err != nil && ctx.Err() == nil {
		l.cfg.Log.Warn("a change failed; will retry", "key", key.String(), "in", writeRetryDelay, "error", err)
		l.entries[key].pausedUntil = time.Now().Add(writeRetryDelay)
	}
}

// start starts the attempts for which there is a free slot and enough budget. It returns the time of the next pass:
// again, or an earlier time at which a namespace's budget allows another order.
func (l *loop) start(ctx context.Context, ready []fsm.Key, now, again time.Time) time.Time {
	slices.SortFunc(ready, func(a, b fsm.Key) int { return rank(l.entries[a].decision) - rank(l.entries[b].decision) })
	var events []controllers.Planned
	for _, key := range ready {
		e := l.entries[key]
		d := e.decision
		namespace := e.wanted.secret.Namespace
		if !l.attempts.admits(namespace, d.order) {
			continue
		}
		if costsOrder(d, l.settings, now) {
			if next, ok := l.budgets.take(namespace, now); !ok {
				if !e.waiting {
					events = append(events, controllers.Planned{Key: key, Plan: reportWaiting(l.cfg.Store.View(), d.record)})
				}
				e.waiting = true
				again = earliest(again, next)
				continue
			}
		}
		e.waiting = false
		l.attempts.start(ctx, key, &attempt{
			issuer:    l.issuer,
			publisher: l.publisher,
			txt:       l.txt,
			wanted:    e.wanted,
			current:   d.current,
			record:    d.record,
			hosts:     d.order,
		})
	}
	controllers.CarryOut(ctx, l.cfg.Writer, component, l.cfg.Store.View, events, func(fsm.Key, error) {}) // Events never fail
	return again
}

// rank puts open orders first, then renewals, then new certificates, and last the certificates that have failed.
func rank(d *decision) int {
	switch f := d.record.Failure; {
	case d.record.Order.URL != "" && f.Reason == "":
		return 0
	case d.current.leaf != nil && d.order != nil:
		return 1 + f.Refusals + f.Errors
	default:
		return 2 + f.Refusals + f.Errors
	}
}

// loadSettings reloads the settings if their Secrets have changed. Invalid settings are logged, and turn ACME off.
func (l *loop) loadSettings() {
	v := l.cfg.Store.View()
	o, _ := v.Get(acmestate.SystemKey(acmestate.SettingsName)) // a missing Secret is nil
	dns, _ := v.Get(acmestate.SystemKey(acmestate.DNSName))
	if l.settingsObjects == [...]*fsm.Object{o, dns} {
		return
	}
	l.settingsObjects = [...]*fsm.Object{o, dns}
	settings, on, err := acmestate.LoadSettings(v)
	if err != nil { // o exists, settings is empty and on is false, so the code below closes the issuer
		l.cfg.Log.Warn("ACME is off until its settings are fixed", "key", o.Key.String(), "error", err)
	}
	if settings == l.settings {
		return
	}
	l.closeIssuer()
	l.settings = settings
	l.stamps = nil
	for _, e := range l.entries {
		e.wanted = nil
		e.decision = nil
	}
	if on {
		l.issuer = newIssuer(settings, l.secrets, l.cfg.UserAgent)
	}
}

func (l *loop) closeIssuer() {
	l.attempts.stop()
	if l.issuer != nil {
		l.issuer.conns.CloseIdleConnections()
		l.issuer = nil
	}
}

// loadWanted creates an entry for each record and each wanted Secret. It cancels the attempts whose hosts have changed.
func (l *loop) loadWanted(v fsm.View) {
	ensure := func(key fsm.Key) {
		if l.entries[key] == nil {
			l.entries[key] = &entry{}
		}
	}
	for o := range acmestate.Records(v) {
		ensure(o.Key)
	}
	if l.issuer == nil {
		return
	}
	var stamps []fsm.Stamp
	for _, resource := range l.resources {
		stamps = append(stamps, stampOf(v, resource))
	}
	if slices.Equal(stamps, l.stamps) {
		return
	}
	l.stamps = stamps
	all := listWanted(v, l.cfg.Sources, l.settings)
	for key := range all {
		ensure(key)
	}
	for key, e := range l.entries {
		w := all[key]
		if run := l.attempts.running[key]; run != nil && (w == nil || !slices.Equal(w.hosts, run.attempt.wanted.hosts)) {
			run.cancel()
		}
		if !reflect.DeepEqual(w, e.wanted) {
			e.wanted = w
			e.decision = nil
		}
	}
}

// stampOf returns the zero Stamp for an empty resource, whose own stamp changes with other resources.
func stampOf(v fsm.View, resource string) fsm.Stamp {
	for range v.List(resource, "") {
		return v.Stamp(resource)
	}
	return fsm.Stamp{}
}
