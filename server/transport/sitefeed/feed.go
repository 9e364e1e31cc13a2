package sitefeed

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sleep"
)

// minUpdateInterval is the least time between two updates, so that a burst of changes becomes few batches.
const minUpdateInterval = 2 * time.Millisecond

// Source chooses objects for the nodes that serve sites.
type Source struct {
	// Resources names the resources that Select reads. Select runs again when one of them changes.
	Resources []string
	// Select is pure. An added key is followed whatever its resource is, also if its object does not exist yet.
	Select func(v fsm.View, add Add)
}

// Add selects an object. Of a Secret or a ConfigMap, the nodes get only the keys that the use needs.
type Add func(fsm.Key, feed.Use)

// selection has all uses of each selected object.
type selection map[fsm.Key]feed.Use

func (s selection) add(k fsm.Key, use feed.Use) { s[k] |= use }

// Feed follows the store and streams the selected objects.
type Feed struct {
	store     *fsm.Store
	linearize func(context.Context) error
	log       *slog.Logger
	current   atomic.Pointer[state]
	refresh   chan chan struct{} // asks Run for an update, after which Run closes the channel
	streams   atomic.Int64

	// Only Run uses these.
	sources []Source
	keys    []selection          // of each source
	stamps  map[string]fsm.Stamp // of each resource that the current state depends on
}

// New returns a feed. linearize returns once the store has all committed writes.
func New(store *fsm.Store, linearize func(context.Context) error, sources []Source, log *slog.Logger) *Feed {
	f := &Feed{store: store, linearize: linearize, log: log, sources: sources, keys: make([]selection, len(sources)),
		refresh: make(chan chan struct{})}
	f.current.Store(&state{objects: &objectSet{}, replaced: make(chan struct{})})
	return f
}

// Run keeps the feed current while it has streams, until ctx ends. It sleeps for as long as each update took, so it
// uses at most half a CPU.
func (f *Feed) Run(ctx context.Context) {
	var refreshed chan struct{}
	for ctx.Err() == nil {
		began := time.Now()
		v := f.store.View()
		updated := f.update(v)
		if refreshed != nil {
			close(refreshed)
		}
		if updated {
			sleep.For(ctx, max(minUpdateInterval, time.Since(began)))
		}
		refreshed = f.wait(ctx, v.Revision())
	}
}

// wait returns after a change, or with the channel of a stream that asks for an update.
func (f *Feed) wait(ctx context.Context, revision uint64) (refreshed chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	changed := make(chan struct{})
	go func() {
		defer close(changed)
		_ = f.store.WaitChange(ctx, revision, slices.Collect(maps.Keys(f.stamps))...) // Run checks its context
		// Without a stream no change matters, because a new stream asks for an update.
		if f.streams.Load() == 0 {
			<-ctx.Done()
		}
	}()
	select {
	case refreshed = <-f.refresh:
	case <-changed:
	}
	cancel()
	<-changed
	return refreshed
}

// update publishes the state of v. It reports false if no resource of the feed has changed.
func (f *Feed) update(v fsm.View) bool {
	stamps := map[string]fsm.Stamp{}
	for resource := range f.stamps {
		stamps[resource] = v.Stamp(resource)
	}
	if f.stamps != nil && maps.Equal(stamps, f.stamps) {
		return false
	}
	clear(stamps)
	// changed also records the resources in stamps, which makes the feed follow them, so call it even if the result is
	// not needed.
	changed := func(resources ...string) (anyChanged bool) {
		for _, resource := range resources {
			if _, ok := stamps[resource]; !ok {
				stamps[resource] = v.Stamp(resource)
			}
			anyChanged = anyChanged || stamps[resource] != f.stamps[resource]
		}
		return anyChanged
	}
	keys := make(selection, len(f.current.Load().objects.entries))
	hasIngresses := false
	for i, s := range f.sources {
		if changed(s.Resources...) || f.stamps == nil {
			f.keys[i] = make(selection, len(f.keys[i]))
			s.Select(v, f.keys[i].add)
		}
		for k, use := range f.keys[i] {
			keys.add(k, use)
			hasIngresses = hasIngresses || k.Resource == ingress.Resource
		}
	}
	old := f.current.Load()
	next := &state{revision: v.Revision(), replaced: make(chan struct{})}
	if len(keys) > 0 {
		settings := Settings(v)
		keys.add(SettingsKey, feed.Whole)
		keys.add(RecordKey, feed.Whole)
		if c := settings.DefaultCertificate; c.Name != "" && hasIngresses {
			keys.add(fsm.Key{Resource: "secrets", Namespace: c.Namespace, Name: c.Name}, feed.Certificate)
		}
		if !settings.Nodes.Empty() {
			changed("nodes") // follow the nodes' labels
			next.nodes = matchingNodes(v, settings.Nodes)
		}
	}
	next.objects = old.objects.next(v, keys, func(resource string) bool { return changed(resource) }, f.log)
	f.stamps = stamps
	if next.objects != old.objects || !maps.Equal(next.nodes, old.nodes) {
		f.current.Store(next)
		close(old.replaced)
	}
	return true
}

func matchingNodes(v fsm.View, selector labels.Selector) map[string]bool {
	nodes := map[string]bool{}
	for o := range v.List("nodes", "") {
		if selector.Matches(labels.Set(o.Value.GetLabels())) {
			nodes[o.Name] = true
		}
	}
	return nodes
}

// state is the feed at one revision. It is immutable.
type state struct {
	revision uint64
	objects  *objectSet
	nodes    map[string]bool // the nodes that serve sites, or nil if all do
	replaced chan struct{}   // closed when a newer state exists
}

// objectsFor returns the objects that the node may get.
func (s *state) objectsFor(node string) *objectSet {
	if s.nodes != nil && !s.nodes[node] {
		return &objectSet{}
	}
	return s.objects
}
