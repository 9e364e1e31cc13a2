package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

// watchBackoff sets the delay before a broken watch is resumed.
var watchBackoff = backoff.Policy{First: 100 * time.Millisecond, Max: 3 * time.Second}

// pointer is the pointer type of an API type.
type pointer[T any] interface {
	*T
	Object
}

// Cache is a local copy of a collection, kept by list and watch.
type Cache[T any, P pointer[T]] struct {
	// Query holds extra parameters for the list and watch requests. It must be set before Run.
	Query url.Values
	// Namespace limits the cache to one namespace. It must be set before Run.
	Namespace string

	client   *Client
	resource schema.GroupVersionResource
	field    string
	changed  func()
	log      *slog.Logger

	observers []func(old, now P)

	synced chan struct{} // closed after the first list

	mu       sync.RWMutex
	items    map[types.NamespacedName]P
	revision string // the revision to resume the watch from, or empty to list again; only Run uses it
	newest   uint64 // the newest revision that was seen; only Run uses it
}

// NewCache creates a cache of the objects that match the field selector, or of all objects if it is empty. The goroutine of
// Run calls changed after every change, so changed must not block.
func NewCache[T any, P pointer[T]](c *Client, r schema.GroupVersionResource, fieldSelector string, changed func(),
	log *slog.Logger) *Cache[T, P] {
	return &Cache[T, P]{client: c, resource: r, field: fieldSelector, changed: changed, log: log,
		synced: make(chan struct{}), items: map[types.NamespacedName]P{}}
}

// Observe adds a function that gets each changed object, from the goroutine of Run. old is nil for a new object, and now is
// nil for a deleted object. Call Observe before Run. The function must not block.
func (c *Cache[T, P]) Observe(f func(old, now P)) { c.observers = append(c.observers, f) }

func (c *Cache[T, P]) notify(old, now P) {
	if old == nil && now == nil {
		return
	}
	for _, f := range c.observers {
		f(old, now)
	}
}

// replace swaps in the items of a new list, and notifies the observers of every object that differs.
func (c *Cache[T, P]) replace(items map[types.NamespacedName]P) {
	before := c.items
	for name, now := range items {
		if old := before[name]; old != nil && old.GetUID() == now.GetUID() && old.GetResourceVersion() == now.GetResourceVersion() {
			items[name] = old // observers may hold it, and a second copy would double the memory
		}
	}
	c.mu.Lock()
	c.items = items
	c.mu.Unlock()
	for name, now := range items {
		if old := before[name]; old != now {
			c.notify(old, now)
		}
	}
	for name, old := range before {
		if items[name] == nil {
			c.notify(old, nil)
		}
	}
}

// Synced returns a channel that is closed once the first list has been loaded.
func (c *Cache[T, P]) Synced() <-chan struct{} { return c.synced }

// List returns the objects in no particular order.
func (c *Cache[T, P]) List() []P {
	c.mu.RLock()
	defer c.mu.RUnlock()
	all := make([]P, 0, len(c.items))
	for _, o := range c.items {
		all = append(all, o)
	}
	return all
}

// Get returns one object, or nil.
func (c *Cache[T, P]) Get(namespace, name string) P {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.items[types.NamespacedName{Namespace: namespace, Name: name}]
}

// Run keeps the cache up to date until ctx is done.
func (c *Cache[T, P]) Run(ctx context.Context) {
	delay := watchBackoff.First
	for ctx.Err() == nil {
		// Whatever stopped the watch, it is retried. The error decides the delay, the log level and whether to list again.
		progress, err := c.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		if progress {
			delay = watchBackoff.First
		}
		// A user who may list but not watch stays up to date by listing.
		if apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.IsForbidden(err) {
			c.revision = "" // list again
		}
		level := slog.LevelWarn
		if errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) {
			level = slog.LevelDebug // routine: servers close old watches, and Return cancels watches to move them
		}
		c.log.Log(ctx, level, "watch stopped; reconnecting", "resource", c.resource.Resource, "error", err)
		// A cancellation cuts the wait short, and the loop then stops.
		sleep.For(ctx, backoff.Jitter(delay))
		delay = watchBackoff.Next(delay)
	}
}

// follow lists the objects if necessary, and then watches them. It always returns the error that stopped it. progress
// reports whether any event arrived.
func (c *Cache[T, P]) follow(ctx context.Context) (progress bool, err error) {
	if c.revision == "" {
		if err := c.Load(ctx); err != nil {
			return false, err
		}
	}
	ctx, cancel := c.client.untilReturn(ctx)
	defer cancel()
	q := url.Values{"watch": {"1"}, "resourceVersion": {c.revision}, "allowWatchBookmarks": {"true"}}
	c.addParameters(q)
	body, err := c.client.Stream(ctx, Request{Method: http.MethodGet, Path: Path(c.resource, c.Namespace, "", ""), Query: q.Encode(), Resumable: true})
	if err != nil {
		return progress, err
	}
	defer body.Close()
	in := &bounded{r: body}
	dec := json.NewDecoder(in)
	for {
		in.left = maxEventBytes
		var e struct {
			Type   string
			Object json.RawMessage
		}
		if err := dec.Decode(&e); err != nil {
			return progress, fmt.Errorf("watch: %w", err)
		}
		if err := c.apply(e.Type, e.Object); err != nil {
			return progress, err
		}
		progress = true
	}
}

func (c *Cache[T, P]) addParameters(q url.Values) {
	maps.Copy(q, c.Query)
	if c.field != "" {
		q.Set("fieldSelector", c.field)
	}
}

// Load lists the objects once. Run does that by itself, so call Load only before Run, to get the error.
func (c *Cache[T, P]) Load(ctx context.Context) error {
	q := url.Values{}
	c.addParameters(q)
	var l struct {
		metav1.ListMeta `json:"metadata"`
		Items           []P
	}
	r := Request{Method: http.MethodGet, Path: Path(c.resource, c.Namespace, "", ""), Query: q.Encode()}
	if err := c.client.Do(ctx, r, &l); err != nil {
		return err
	}
	revision, err := strconv.ParseUint(l.ResourceVersion, 10, 64)
	if err != nil {
		return fmt.Errorf("list %s: the response has no valid resourceVersion", c.resource.Resource)
	}
	if revision < c.newest {
		return fmt.Errorf("list %s: the server is at revision %d, but this cache has already seen %d", c.resource.Resource, revision, c.newest)
	}
	items := make(map[types.NamespacedName]P, len(l.Items))
	for _, o := range l.Items {
		if o == nil {
			return fmt.Errorf("list %s: the response contains a null item", c.resource.Resource)
		}
		items[nameOf(o)] = o
	}
	c.replace(items)
	c.revision = l.ResourceVersion
	c.newest = revision
	select {
	case <-c.synced:
	default:
		close(c.synced)
	}
	c.changed()
	return nil
}

func (c *Cache[T, P]) apply(kind string, raw json.RawMessage) error {
	if kind == "ERROR" {
		var s metav1.Status
		if err := json.Unmarshal(raw, &s); err != nil {
			return fmt.Errorf("watch: the server sent an error that cannot be parsed: %w", err)
		}
		return apierrors.FromObject(&s)
	}
	o := P(new(T))
	if err := json.Unmarshal(raw, o); err != nil {
		return fmt.Errorf("watch: %w", err)
	}
	revision, err := strconv.ParseUint(o.GetResourceVersion(), 10, 64)
	lacksName := kind != "BOOKMARK" && o.GetName() == ""
	if err != nil || lacksName || !slices.Contains(objectEventTypes, kind) {
		return errors.New("watch: the server sent an invalid event")
	}
	c.revision = o.GetResourceVersion()
	c.newest = max(c.newest, revision)
	if kind == "BOOKMARK" {
		return nil
	}
	c.mu.Lock()
	old := c.items[nameOf(o)]
	if kind == "DELETED" {
		delete(c.items, nameOf(o))
		o = nil
	} else {
		c.items[nameOf(o)] = o
	}
	c.mu.Unlock()
	c.notify(old, o)
	c.changed()
	return nil
}

// objectEventTypes are the event types that carry an object.
var objectEventTypes = []string{"ADDED", "MODIFIED", "DELETED", "BOOKMARK"}

// maxEventBytes bounds one event of a watch, in bytes.
const maxEventBytes = 16 << 20

// bounded reads no more than left bytes.
type bounded struct {
	r    io.Reader
	left int
}

func (b *bounded) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, fmt.Errorf("an event is longer than %d bytes", maxEventBytes)
	}
	n, err := b.r.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

func nameOf(o Object) types.NamespacedName {
	return types.NamespacedName{Namespace: o.GetNamespace(), Name: o.GetName()}
}

// AwaitAll waits until all channels, such as those of Synced, are closed. It returns false if ctx is done first.
func AwaitAll(ctx context.Context, channels ...<-chan struct{}) bool {
	for _, c := range channels {
		select {
		case <-c:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
