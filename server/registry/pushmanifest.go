package registry

import (
	"cmp"
	"context"
	"fmt"
	"mime"
	"net/http"
	"slices"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

const (
	// publishTimeout stops a push long before the leases of its blobs expire.
	publishTimeout = blobs.Lease / 3
	// maxAttempts bounds the writes of a push that competes with other pushes.
	maxAttempts = 20
)

// putManifest stores a manifest and its tag. A failure undoes nothing: the manifests written so far stay, and unused blobs
// are swept later.
func (g *Registry) putManifest(c *call) error {
	spec, err := g.receiveManifest(c)
	if err != nil {
		return err
	}
	if err := g.commit(c.Context(), c, spec); err != nil {
		return err
	}
	if spec.Subject != "" {
		c.w.Header().Set("Oci-Subject", spec.Subject)
	}
	return c.created("manifests", spec.Digest)
}

// commit spreads the blobs of a manifest and of its members, and then writes the objects and the tag of the call.
func (g *Registry) commit(ctx context.Context, c *call, spec images.ManifestSpec) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	all, err := g.closure(ctx, c, spec)
	if err != nil {
		return orUnknown(err, http.StatusBadRequest, "MANIFEST_BLOB_UNKNOWN")
	}
	for _, m := range all {
		if err := g.Replica.Spread(ctx, c.space, m.Blobs...); err != nil {
			return err
		}
	}
	// Only a write that failed because of a stale view is retried.
	for range maxAttempts {
		err = g.publish(ctx, c, all)
		if !isStale(err) {
			break
		}
	}
	return err
}

// receiveManifest validates the body, and stores it as a blob of this server. Do not use spec on error.
func (g *Registry) receiveManifest(c *call) (spec images.ManifestSpec, err error) {
	tooLarge := newError(http.StatusRequestEntityTooLarge, "MANIFEST_INVALID", "a manifest may have at most %d MiB", maxManifest>>20)
	if c.ContentLength > maxManifest {
		return spec, tooLarge
	}
	u, err := g.newUpload(c)
	if err != nil {
		return spec, err
	}
	defer g.uploads.end(u)
	if err := c.receive(u.Writer, maxManifest+1); err != nil {
		return spec, err
	}
	if u.Size() > maxManifest {
		return spec, tooLarge
	}
	doc, err := g.parse(u.Content())
	if err == nil {
		contentType, _, _ := mime.ParseMediaType(c.Header.Get("Content-Type")) // spec rejects the empty type
		spec, err = doc.spec(images.Blob{Digest: cmp.Or(c.ref.Digest, u.Digest()), Size: u.Size()}, contentType)
	}
	if err != nil {
		return spec, newError(http.StatusBadRequest, "MANIFEST_INVALID", "the manifest is invalid: %.300v", err)
	}
	spec.Repository = c.ref.Name
	return spec, u.Commit(c.key(spec.Digest))
}

// closure returns the manifest, followed by all that it contains. It fails unless some server has each of their blobs.
func (g *Registry) closure(ctx context.Context, c *call, top images.ManifestSpec) ([]images.ManifestSpec, error) {
	all := []images.ManifestSpec{top}
	seen := map[string]bool{}
	for i := 0; i < len(all); i++ {
		if i > maxParts {
			return nil, newError(http.StatusBadRequest, "MANIFEST_INVALID", "the index contains more than %d manifests", maxParts)
		}
		if err := g.checkBlobs(ctx, c, all[i].Blobs); err != nil {
			return nil, err
		}
		for _, digest := range all[i].Manifests {
			member := Resolve(c.view, at(c.ref, digest))
			if member == nil {
				return nil, fmt.Errorf("%w %s as a manifest of %s", replica.ErrUnknown, digest, c.ref.Repository())
			}
			if !seen[digest] {
				all = append(all, member.Spec)
				seen[digest] = true
			}
		}
	}
	return all, nil
}

func (g *Registry) checkBlobs(ctx context.Context, c *call, list []images.Blob) error {
	for _, b := range list {
		size, err := g.Replica.Size(ctx, c.key(b.Digest))
		if err != nil {
			return err
		}
		if size != b.Size {
			return fmt.Errorf("%w %s with a size of %d bytes; the stored blob is %d bytes", replica.ErrUnknown, b.Digest, b.Size, size)
		}
	}
	return nil
}

// publish writes the objects of a closure, the members first, and then the tag. It stops at the first failure, and the
// objects written so far stay.
func (g *Registry) publish(ctx context.Context, c *call, all []images.ManifestSpec) error {
	space := c.space
	tag := c.ref
	if err := g.admit(ctx, c); err != nil {
		return err
	}
	if c.space != space {
		return newError(http.StatusConflict, "NAME_UNKNOWN", "namespace %s was deleted during the push: push again", tag.Namespace)
	}
	for _, spec := range slices.Backward(all) {
		if err := g.writeManifest(ctx, c.view, tag.Namespace, spec); err != nil {
			return err
		}
	}
	tag.Digest = all[0].Digest
	if tag.Tag == "" {
		return nil
	}
	return g.writeTag(ctx, c.view, tag)
}
