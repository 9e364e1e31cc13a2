package volume

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// cacheLifetime is how long a read is shared. It is half of rereadInterval, so a pod that uses a cached read does not have
// to wake up again right away.
const cacheLifetime = rereadInterval / 2

// Cache lets the pods of a node share their periodic reads of ConfigMaps and Secrets. A pod schedules its next Refresh from
// the time of the shared read, so its files are no more out of date than they would be without the cache. Together, all
// Refreshes on a node read an object at most about twice a minute. The zero value is an empty cache, and it is safe for
// concurrent use.
type Cache struct {
	reads sync.Map // *cachedRead by objectKey
}

type objectKey struct{ resource, namespace, name string }

type cachedRead struct {
	began  time.Time
	object any
	err    error // nil or NotFound
}

// readObject returns an object in the pod's namespace, which the caller must not modify. Only Refresh uses a cached read,
// and only one that began after the pod's last update, so a file never goes back to an older version.
func readObject[T metav1.Object](ctx context.Context, b *bundle, resource, name string,
	get func(context.Context, *corev1.Pod, string) (T, error)) (T, error) {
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
	object, err := get(ctx, b.pod, name)
	// NotFound is cached like an object. Other errors are not, so the next read tries again.
	// Neither is an object that gives different values to the versions of an unfinished deploy.
	isSameForAll := err == nil && object.GetAnnotations()[podconfig.EarlierAnnotation] == ""
	if isSameForAll || apierrors.IsNotFound(err) {
		r := &cachedRead{began, object, err}
		cache.reads.Store(key, r)
		time.AfterFunc(cacheLifetime, func() { cache.reads.CompareAndDelete(key, r) })
	}
	return object, err
}
