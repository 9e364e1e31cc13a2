package replica

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/registry/blobs"
)

const (
	// headerRestoring asks, in a HEAD of a blob, whether the server is restoring the blob from a backup. If so, its 404 has
	// the header too.
	headerRestoring = "Holt-Restoring"
	// restoreWait is how long a pull waits for a blob that is being restored. An agent waits 30 s for a response.
	restoreWait         = 20 * time.Second
	restorePollInterval = 500 * time.Millisecond
)

// ErrRestoring means that a blob is not available yet.
var ErrRestoring = errors.New("the image is still being restored from the backup")

// Restorer brings back blobs that no server has. Its methods must not block.
type Restorer interface {
	// Wake reports that this server lacks a blob.
	Wake()
	// Hurry reports that a pull is waiting for a blob, and will need the other blobs of its image next. It returns false
	// if the blob cannot be restored.
	Hurry(wanted blobs.Key, image map[blobs.Key]bool) bool
}

// SetRestorer sets the Restorer while this server leads. nil removes it.
func (r *Replica) SetRestorer(restorer Restorer) { r.restorer.Store(&restorer) }

func (r *Replica) currentRestorer() Restorer { return *r.restorer.Load() }

// AwaitRestore waits while the leader is restoring a blob, and makes it restore that blob's image first. If the pull failed
// instead, its pod would back off for up to five minutes. After restoreWait, it fails with ErrRestoring.
func (r *Replica) AwaitRestore(ctx context.Context, k blobs.Key) error {
	deadline := time.Now().Add(restoreWait)
	for r.isBeingRestored(ctx, k) {
		if time.Now().After(deadline) || !sleep.For(ctx, restorePollInterval) {
			return ErrRestoring
		}
	}
	return nil
}

// isBeingRestored is false as soon as any server has the blob.
func (r *Replica) isBeingRestored(ctx context.Context, k blobs.Key) bool {
	if _, ok := r.Blobs.Stat(k); ok {
		return false
	}
	if len(r.imageOf(k)) == 0 {
		return false
	}
	others := slices.DeleteFunc(r.Servers(), func(s Server) bool { return s.Name == r.Name || !s.Alive })
	answers := make(chan holder, len(others))
	for _, s := range others {
		go func() { answers <- r.askWith(ctx, s, k, http.Header{headerRestoring: {"true"}}) }()
	}
	restoring := false
	for range others {
		answer := <-answers
		if answer.err == nil {
			return false
		}
		restoring = restoring || answer.restoring
	}
	return restoring || r.hurry(k)
}

// hurry reports whether this server is restoring a blob, and if so moves its image to the front.
func (r *Replica) hurry(k blobs.Key) bool {
	restorer := r.currentRestorer()
	if restorer == nil {
		return false
	}
	image := r.imageOf(k)
	return len(image) > 0 && restorer.Hurry(k, image)
}

// imageOf returns the blobs of a manifest that has the blob k. It prefers the manifest that k itself holds, and returns
// nothing if no manifest has the blob.
func (r *Replica) imageOf(k blobs.Key) map[blobs.Key]bool {
	var list []images.Blob
	for space, m := range Manifests(r.Store.View()) {
		hasBlob := space == k.Space && slices.ContainsFunc(m.Spec.Blobs, func(b images.Blob) bool { return b.Digest == k.Digest })
		if hasBlob && (list == nil || m.Spec.Digest == k.Digest) {
			list = m.Spec.Blobs
		}
	}
	keys := map[blobs.Key]bool{}
	for _, b := range list {
		keys[blobs.Key{Space: k.Space, Digest: b.Digest}] = true
	}
	return keys
}
