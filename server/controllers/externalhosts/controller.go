package externalhosts

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// serversInterval is how often to poll the servers' addresses. They are not in the store, so they cannot be watched.
const serversInterval = 5 * time.Second

// Config holds the inputs that do not come from the store.
type Config struct {
	// Servers returns the addresses of all members, and the virtual IP.
	Servers func() []netip.Addr
	// SitesOff is set if the cluster serves no sites, and so has no hosts to keep.
	SitesOff bool
}

// New returns the controller.
func New(cfg Config) controllers.Controller {
	record := []fsm.Key{sitefeed.RecordKey}
	recordIf := func(dirty func(*fsm.Object) bool) func(fsm.View, *fsm.Object) []fsm.Key {
		return func(_ fsm.View, o *fsm.Object) []fsm.Key {
			if dirty(o) {
				return record
			}
			return nil
		}
	}
	return controllers.Controller{
		Name: "external-hosts",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"namespaces": recordIf(func(*fsm.Object) bool { return true }), // also triggers the first plan when there is no record
			"configmaps": recordIf(func(o *fsm.Object) bool { return o.Key == sitefeed.RecordKey || o.Key == sitefeed.SettingsKey }),
			"nodes":      recordIf(func(o *fsm.Object) bool { return len(feed.ReportOf(o.Value.(*corev1.Node)).External.Resolved) > 0 }),
		},
		Plan: cfg.plan,
	}
}

func (cfg Config) plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	p.At(now.Add(serversInterval))
	next := external.Record{Servers: sortedUnique(cfg.Servers())}
	o, exists := v.Get(key)
	if !exists {
		if !cfg.SitesOff {
			next.Kept = servedTargets(v)
		}
		p.Create(key.Resource, next.ConfigMap())
		return p
	}
	next.Kept = stillKept(v, sitefeed.Record(v))
	stored := o.Value.(*corev1.ConfigMap)
	if data := next.ConfigMap().Data; !maps.Equal(stored.Data, data) {
		stored = stored.DeepCopy()
		stored.Data = data
		p.Update(key.Resource, stored)
	}
	return p
}

// servedTargets returns the targets of all Ingresses, marked as pending. The nodes have to look them up, because it is
// their resolvers that decide where traffic goes.
func servedTargets(v fsm.View) map[external.Target][]netip.Addr {
	targets := sitefeed.Targets(v, new(ingress.Translator).Translate(sitefeed.Ingresses(v), sitefeed.Lookup(v)))
	kept := map[external.Target][]netip.Addr{}
	for _, t := range external.First(external.MaxKept, maps.Keys(targets)) {
		kept[t] = nil
	}
	return kept
}

// stillKept returns the targets that stay in the record. Once all serving nodes have resolved a pending target, its
// addresses are recorded for good. Addresses that the settings already allow are left out, and so are the targets of
// deleted namespaces.
func stillKept(v fsm.View, r *external.Record) map[external.Target][]netip.Addr {
	if len(r.Kept) == 0 {
		return nil
	}
	kept := map[external.Target][]netip.Addr{}
	answers := completeAnswers(v)
	listed := sitefeed.Settings(v).PrivateBackends
	for t, addrs := range r.Kept {
		if _, exists := v.Get(fsm.Key{Resource: "namespaces", Name: t.Namespace}); !exists {
			continue
		}
		if r.Pending(t) {
			var complete bool
			addrs, complete = answers[t]
			if !complete {
				kept[t] = nil
				continue
			}
		}
		addrs = sortedUnique(addrs)
		addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return !a.IsValid() || a.Zone() != "" || external.Listed(listed, a) })
		if len(addrs) > 0 {
			kept[t] = addrs[:min(len(addrs), external.MaxKeptAddresses)]
		}
	}
	return kept
}

// completeAnswers merges the addresses of each target that every serving node has looked up.
func completeAnswers(v fsm.View) map[external.Target][]netip.Addr {
	nodes := sitefeed.Serving(v)
	addrs := map[external.Target][]netip.Addr{}
	answered := map[external.Target]int{}
	for i, n := range nodes {
		for _, a := range feed.ReportOf(n).External.Resolved {
			if answered[a.Target] == i { // every earlier node has answered, and this one has not been counted yet
				addrs[a.Target] = append(addrs[a.Target], a.Addresses...)
				answered[a.Target] = i + 1
			}
		}
	}
	maps.DeleteFunc(addrs, func(t external.Target, _ []netip.Addr) bool { return answered[t] < len(nodes) })
	return addrs
}

// sortedUnique returns a sorted copy of addrs without duplicates.
func sortedUnique(addrs []netip.Addr) []netip.Addr {
	return slices.Compact(slices.SortedFunc(slices.Values(addrs), netip.Addr.Compare))
}
