package replica

import (
	"context"
	"errors"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/registry/blobs"
)

const (
	// A round begins when the manifests or the trash change, or else after idleInterval, or after retryDelay while images are missing.
	idleInterval = time.Minute
	retryDelay   = 5 * time.Second
	// minInterval lets a burst of pushes share a round.
	minInterval = time.Second
)

// ErrFetching is the cause of a missing image that the server has not tried to fetch yet.
var ErrFetching = errors.New("it is fetching them from the other servers")

// Missing is an image of which this server lacks a blob.
type Missing struct {
	Image images.Reference
	Cause error
	// Blobs are the blobs that this server lacks.
	Blobs []blobs.Key
}

// Missing returns the result of the last round. The caller must not change it.
func (r *Replica) Missing() []Missing { return *r.missing.Load() }

// Run fetches missing blobs and removes unused blobs, until ctx ends.
func (r *Replica) Run(ctx context.Context) {
	for {
		v := r.Store.View()
		timeout := idleInterval
		r.repair(ctx, v)
		if len(r.Missing()) > 0 {
			timeout = retryDelay
		}
		r.sweep(ctx, blobs.Need{})
		r.repairTrash(ctx, v)
		waiting, cancel := context.WithTimeout(ctx, timeout)
		_ = r.Store.WaitChange(waiting, v.Revision(), images.ManifestStore, kinds.TrashStore) // the timeout begins a round too
		cancel()
		if !sleep.For(ctx, minInterval) {
			break
		}
	}
	r.end()
	_ = r.slots.Acquire(context.Background(), maxFetches) // waits for the fetches, and cannot fail
}

// repair fetches the blobs that this server lacks. An image that fails does not stop the others. Missing reports it with
// its error, and the next round tries again.
func (r *Replica) repair(ctx context.Context, v fsm.View) {
	incomplete := map[*images.Manifest]string{}
	var pending, failed []Missing
	for space, m := range Manifests(v) {
		lacking := r.lacking(space, m)
		if len(lacking) > 0 {
			incomplete[m] = space
			pending = append(pending, Missing{nameOf(v, m), ErrFetching, lacking})
		}
	}
	if len(r.Missing()) == 0 { // known causes stay until the round ends
		r.missing.Store(&pending)
	}
	restorer := r.currentRestorer()
	if restorer != nil && len(incomplete) > 0 {
		restorer.Wake()
	}
	for m, space := range incomplete { // the random order spreads servers that fetch at the same time
		if err := r.obtain(ctx, space, m.Spec.Blobs, r.Blobs.Stat); err != nil {
			failed = append(failed, Missing{nameOf(v, m), err, r.lacking(space, m)})
		}
	}
	r.missing.Store(&failed)
}

// lacking returns the blobs of a manifest that this server lacks. A file that cannot be examined counts as missing.
func (r *Replica) lacking(space string, m *images.Manifest) (keys []blobs.Key) {
	for _, b := range m.Spec.Blobs {
		k := blobs.Key{Space: space, Digest: b.Digest}
		if size, ok := r.Blobs.Stat(k); !ok || size != b.Size {
			keys = append(keys, k)
		}
	}
	return keys
}

// nameOf prefers a tag to the digest.
func nameOf(v fsm.View, m *images.Manifest) images.Reference {
	for o := range v.ByIndex(images.TagStore, kinds.ByManifest, kinds.ManifestID(m.Namespace, m.Spec.Repository, m.Spec.Digest)) {
		return images.Reference{Namespace: m.Namespace, Name: m.Spec.Repository, Tag: o.Value.(*images.Tag).Spec.Tag}
	}
	return images.Reference{Namespace: m.Namespace, Name: m.Spec.Repository, Digest: m.Spec.Digest}
}

func (r *Replica) sweep(ctx context.Context, need blobs.Need) {
	asOf := time.Now()
	if r.Blobs.Used() == 0 || r.Linearize(ctx) != nil {
		return
	}
	v := r.Store.View()
	needed := Needed(v)
	if err := r.eraseTrash(v, needed); err != nil {
		r.Log.Error("could not remove the images of an erased namespace", "error", err)
	}
	if err := r.Blobs.Sweep(needed, asOf, need); err != nil {
		r.Log.Error("could not remove unused image blobs", "error", err)
	}
}
