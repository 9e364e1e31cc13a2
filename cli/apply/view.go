package apply

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/holt-project/holt/internal/client"
)

// MaxParallel is how many requests a command sends at once.
const MaxParallel = 16

// View is a local copy of some collections. It lists each of them once, and Follow keeps them up to date.
// Its objects are shared, and must not be changed.
type View struct {
	applier *Applier
	changed chan struct{}

	mu        sync.Mutex
	caches    map[collection]*client.Cache[item, *item]
	forbidden map[schema.GroupKind]error
	objects   map[types.UID]*unstructured.Unstructured
	deleted   map[types.UID]bool
}

type collection struct {
	kind      schema.GroupKind
	namespace string
}

// item is an object in a list, where it may lack its kind.
type item struct{ unstructured.Unstructured }

// UnmarshalJSON implements json.Unmarshaler.
func (i *item) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &i.Object) }

// NewView returns an empty View.
func (a *Applier) NewView() *View {
	return &View{
		applier:   a,
		changed:   make(chan struct{}, 1),
		caches:    map[collection]*client.Cache[item, *item]{},
		forbidden: map[schema.GroupKind]error{},
		objects:   map[types.UID]*unstructured.Unstructured{},
		deleted:   map[types.UID]bool{},
	}
}

// Load adds all objects of the kinds in the namespaces. Of a cluster-scoped kind, it adds those that match clusterSelector.
// An unknown kind has no objects, and one that the user may not list is left for Forbidden to report.
func (v *View) Load(ctx context.Context, kinds []schema.GroupKind, namespaces []string, clusterSelector string) error {
	var group errgroup.Group
	group.SetLimit(MaxParallel)
	for _, kind := range kinds {
		for _, namespace := range namespaces {
			group.Go(func() error { return v.load(ctx, collection{kind, namespace}, clusterSelector) })
		}
	}
	return group.Wait()
}

func (v *View) load(ctx context.Context, c collection, clusterSelector string) error {
	r, err := v.applier.anyVersion(ctx, c.kind)
	if errors.Is(err, ErrUnknownKind) {
		return nil
	}
	if err != nil {
		return err
	}
	cache := client.NewCache[item](v.applier.api, r.GroupVersionResource, "", func() {}, slog.New(slog.DiscardHandler))
	if !r.namespaced {
		c.namespace = ""
		cache.Query = url.Values{"labelSelector": {clusterSelector}}
	}
	cache.Namespace = c.namespace
	cache.Observe(func(old, now *item) {
		if old != nil && (now == nil || now.GetUID() != old.GetUID()) {
			v.forget(old.GetUID())
		}
		if now != nil {
			now.SetGroupVersionKind(c.kind.WithVersion(r.Version))
			v.Add(&now.Unstructured)
		}
	})
	if !v.register(c, cache) {
		return nil
	}
	err = v.applier.persist(ctx, func() error { return cache.Load(ctx) })
	if err == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if !apierrors.IsForbidden(err) {
		delete(v.caches, c)
		return fmt.Errorf("listing the %s: %w", r.Resource, err)
	}
	v.caches[c] = nil
	v.forbidden[c.kind] = err
	return nil
}

// register returns false if the view already has the collection.
func (v *View) register(c collection, cache *client.Cache[item, *item]) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, exists := v.caches[c]
	if !exists {
		v.caches[c] = cache
	}
	return !exists
}

// Follow watches the collections that have been loaded, until stop is called. It may be called only once.
func (v *View) Follow(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watches sync.WaitGroup
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, cache := range v.caches {
		if cache != nil {
			watches.Go(func() { cache.Run(ctx) })
		}
	}
	return func() {
		cancel()
		watches.Wait()
	}
}

// Add adds an object that the server has returned, unless the view knows better. A caller that adds the results of its writes
// never sees an older version afterwards, however far the watches lag behind.
func (v *View) Add(stored *unstructured.Unstructured) {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.objects[stored.GetUID()]
	if v.deleted[stored.GetUID()] || known != nil && Revision(known) >= Revision(stored) {
		return
	}
	v.objects[stored.GetUID()] = stored
	v.signal()
}

func (v *View) forget(uid types.UID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.objects, uid)
	v.deleted[uid] = true
	v.signal()
}

func (v *View) signal() {
	select {
	case v.changed <- struct{}{}:
	default:
	}
}

// Changed returns a channel that has a value if the objects have changed since the last receive. It serves one goroutine.
func (v *View) Changed() <-chan struct{} { return v.changed }

// Objects returns all objects, in no particular order.
func (v *View) Objects() []*unstructured.Unstructured {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Collect(maps.Values(v.objects))
}

// Forbidden returns the error of each kind that the user may not list in some namespace.
func (v *View) Forbidden() map[schema.GroupKind]error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.forbidden)
}

// Revision returns a stored object's resource version, which in Holt is a number that rises with each write.
func Revision(stored *unstructured.Unstructured) uint64 {
	revision, _ := strconv.ParseUint(stored.GetResourceVersion(), 10, 64) // 0 for an object that is not stored
	return revision
}
