package push

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// upload is one push, over all its attempts.
type upload struct {
	image *Image
	to    images.Reference
	bar   *progress.Bar
	sent  map[digest.Digest]bool // the blobs that some attempt has found missing
}

// attempt does the whole push at one server.
func (u *upload) attempt(ctx context.Context, s server) error {
	repo, err := name.NewRepository(images.Host + "/" + u.to.Repository())
	if err != nil {
		return err
	}
	// With such a transport the library neither logs in nor retries.
	ready, err := transport.FromToken(repo.Registry, authn.Anonymous, s, &transport.Challenge{}, nil)
	if err != nil {
		return err
	}
	registry, err := remote.NewPusher(remote.WithTransport(ready), remote.WithRetryBackoff(remote.Backoff{Steps: 1}))
	if err != nil {
		return err
	}
	missing, err := u.missing(ctx, s)
	if err != nil {
		return err
	}
	if err := u.sendBlobs(ctx, registry, repo, missing); err != nil {
		return err
	}
	for i, m := range u.image.manifests {
		var ref name.Reference = repo.Digest(m.descriptor().Digest.String())
		if i == len(u.image.manifests)-1 && u.to.Tag != "" {
			ref = repo.Tag(u.to.Tag)
		}
		if err := registry.Put(ctx, ref, m); err != nil {
			return err
		}
	}
	return nil
}

// missing asks for all blobs first, so that the progress bar knows its total.
func (u *upload) missing(ctx context.Context, s server) (missing []blob, err error) {
	var mu sync.Mutex
	err = inParallel(ctx, u.image.blobs(), func(ctx context.Context, b blob) error {
		_, err := s.ask(ctx, http.MethodHead, images.Path+u.to.Repository()+"/blobs/"+b.digest.String())
		// nil means that the server has the blob. Any error other than ErrNotFound fails this attempt.
		if !errors.Is(err, ErrNotFound) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		missing = append(missing, b)
		u.sent[b.digest] = true
		return nil
	})
	return missing, err
}

func (u *upload) sendBlobs(ctx context.Context, registry *remote.Pusher, repo name.Repository, blobs []blob) error {
	m := &meter{bar: u.bar, step: "sending"}
	for _, b := range blobs {
		m.total += b.content.Size()
	}
	return inParallel(ctx, blobs, func(ctx context.Context, b blob) error {
		l, err := partial.CompressedToLayer(meteredBlob{b, m})
		if err != nil {
			return err
		}
		return registry.Upload(ctx, repo, l)
	})
}

func (u *upload) result() Result {
	r := Result{Reference: u.to, Layers: len(u.image.layers)}
	r.Reference.Digest = u.image.Digest()
	for _, l := range u.image.layers {
		if u.sent[l.digest] {
			r.SentLayers++
			r.SentBytes += l.content.Size()
		}
	}
	return r
}

// inParallel calls do for each item, and cancels the other calls after an error.
func inParallel[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for _, item := range items {
		group.Go(func() error { return do(ctx, item) })
	}
	return group.Wait()
}

// meteredBlob is a partial.CompressedLayer.
type meteredBlob struct {
	blob
	meter *meter
}

func (b meteredBlob) Digest() (v1.Hash, error)            { return v1.NewHash(b.digest.String()) }
func (b meteredBlob) Size() (int64, error)                { return b.content.Size(), nil }
func (b meteredBlob) MediaType() (types.MediaType, error) { return types.MediaType(b.mediaType), nil }

func (b meteredBlob) Compressed() (io.ReadCloser, error) {
	return io.NopCloser(io.TeeReader(b.reader(), b.meter)), nil
}
