package servicefeed

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
)

// batchDelay is the wait after each call to a follower. A single change is delivered at once, and a burst is delivered in
// batches.
const batchDelay = 5 * time.Millisecond

// Entry is a Service with its endpoints.
type Entry struct {
	Name types.NamespacedName
	// Service is nil if the Service does not exist. Its slices may exist without it.
	Service *corev1.Service
	// Slices are sorted by name.
	Slices []*discoveryv1.EndpointSlice
	// Detours must be applied to an endpoint's address before it is dialed or given to a client.
	Detours Detours
}

// Feed holds all entries. Create it with New.
type Feed struct {
	synced []<-chan struct{}

	mu        sync.Mutex
	entries   map[types.NamespacedName]Entry       // without their detours
	detours   map[string]map[netip.Addr]netip.Addr // the results of detoursTo, by node
	followers map[*follower]bool
}

type follower struct {
	changed map[types.NamespacedName]bool // guarded by Feed.mu
	wake    chan struct{}
}

// New returns an empty feed. Followers wait until all the given channels are closed.
func New(synced ...<-chan struct{}) *Feed {
	return &Feed{
		synced:    synced,
		entries:   map[types.NamespacedName]Entry{},
		detours:   map[string]map[netip.Addr]netip.Addr{},
		followers: map[*follower]bool{},
	}
}

// SetService records a change. old is nil for a new Service, and now is nil for a deleted Service.
func (f *Feed) SetService(old, now *corev1.Service) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := cmp.Or(now, old)
	e := f.get(types.NamespacedName{Namespace: s.Namespace, Name: s.Name})
	e.Service = now
	f.put(e)
}

// SetSlice records a change as SetService does. A slice may move to another Service.
func (f *Feed) SetSlice(old, now *discoveryv1.EndpointSlice) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if name := serviceOf(old); name.Name != "" {
		e := f.get(name)
		e.Slices = slices.DeleteFunc(slices.Clone(e.Slices), func(s *discoveryv1.EndpointSlice) bool { return s.Name == old.Name })
		f.put(e)
	}
	if name := serviceOf(now); name.Name != "" {
		e := f.get(name)
		e.Slices = append(slices.Clip(e.Slices), now)
		slices.SortFunc(e.Slices, func(a, b *discoveryv1.EndpointSlice) int { return cmp.Compare(a.Name, b.Name) })
		f.put(e)
	}
}

func serviceOf(s *discoveryv1.EndpointSlice) types.NamespacedName {
	if s == nil {
		return types.NamespacedName{}
	}
	return types.NamespacedName{Namespace: s.Namespace, Name: s.Labels[discoveryv1.LabelServiceName]}
}

// Get returns the current entry of a name. The entry of an unknown Service has only its name.
func (f *Feed) Get(name types.NamespacedName) Entry {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.withDetours(f.get(name))
}

func (f *Feed) get(name types.NamespacedName) Entry {
	e := f.entries[name]
	e.Name = name
	return e
}

// put stores an entry and wakes the followers. The caller holds f.mu.
func (f *Feed) put(e Entry) {
	if e.Service == nil && len(e.Slices) == 0 {
		delete(f.entries, e.Name)
	} else {
		f.entries[e.Name] = e
	}
	for w := range f.followers {
		w.changed[e.Name] = true
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// Follow calls update until ctx is canceled. The first call delivers all entries, and happens even if the feed is empty.
// Later calls deliver only the entries that have changed.
func (f *Feed) Follow(ctx context.Context, update func(changed []Entry)) {
	for _, synced := range f.synced {
		if !receive(ctx, synced) {
			return
		}
	}
	w := &follower{changed: map[types.NamespacedName]bool{}, wake: make(chan struct{}, 1)}
	f.mu.Lock()
	f.followers[w] = true
	for name := range f.entries {
		w.changed[name] = true
	}
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.followers, w)
	}()

	update(f.take(w))
	for receive(ctx, time.After(batchDelay)) && receive(ctx, w.wake) {
		if changed := f.take(w); len(changed) > 0 {
			update(changed)
		}
	}
}

// take returns the entries that have changed since the follower's last call.
func (f *Feed) take(w *follower) []Entry {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := make([]Entry, 0, len(w.changed))
	for name := range w.changed {
		changed = append(changed, f.withDetours(f.get(name)))
	}
	w.changed = map[types.NamespacedName]bool{} // a cleared map would keep its size
	return changed
}

// receive waits for c, and returns false if ctx is canceled first.
func receive[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}
