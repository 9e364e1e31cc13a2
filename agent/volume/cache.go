package volume

import (
	"context"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// cacheLifetime is how long a read is shared. It is half of reread, so a pod that takes a read need not wake again soon.
const cacheLifetime = reread / 2

// Cache lets the pods of a node share their periodic reads of ConfigMaps and Secrets. A pod counts the time until its next
// Refresh from the shared read. So its files get no older than without the cache. All Refreshes of a node together read an
// object about twice a minute at most.
// The zero value is empty, and any goroutine may use it.
type Cache struct {
	reads sync.Map // *cachedRead by objectKey
}

type objectKey struct{ resource, namespace, name string }

type cachedRead struct {
	began  time.Time
	object any
	err    error // nil or NotFound
}

// readObject returns an object in the pod's namespace, which the caller must not change. Only Refresh takes a cached read,
// and only a read that began after the pod's last update, so no file goes back in time.
func readObject[T any](ctx context.Context, b *bundle, resource, name string, get func(context.Context, string, string) (T, error)) (T, error) {
	cache := b.set.node.Cache
	key := objectKey{resource, b.pod.Namespace, name}
	if stored, ok := cache.reads.Load(key); ok && !b.sharedAfter.IsZero() {
		if r := stored.(*cachedRead); r.began.After(b.sharedAfter) {
			if due := rereadAfter(r.began); due.Before(b.next) {
				b.next = due
			}
			return r.object.(T), r.err
		}
	}
	began := time.Now()
	object, err := get(ctx, b.pod.Namespace, name)
	if err == nil || apierrors.IsNotFound(err) {
		r := &cachedRead{began, object, err}
		cache.reads.Store(key, r)
		time.AfterFunc(cacheLifetime, func() { cache.reads.CompareAndDelete(key, r) })
	}
	return object, err
}
