package registry

import (
	"net/http"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

func (g *Registry) getBlob(c *call) error {
	if c.Method == http.MethodHead { // a client that finds the blob skips its upload, so keep it until the manifest arrives
		g.Replica.Blobs.Hold(c.key(c.ref.Digest))
	}
	return g.send(c, c.ref.Digest, "application/octet-stream", "BLOB_UNKNOWN")
}

func (g *Registry) getManifest(c *call) error {
	m, err := c.manifest()
	if err != nil {
		return err
	}
	// A client that finds the manifest pushes nothing, so an image that has lost a blob must look absent.
	_, isNode := c.user.NodeName()
	if c.Method == http.MethodHead && !isNode {
		if _, err := g.closure(c.Context(), c, m.Spec); err != nil {
			return orUnknown(err, http.StatusNotFound, "MANIFEST_UNKNOWN")
		}
	}
	return g.send(c, m.Spec.Digest, m.Spec.MediaType, "MANIFEST_UNKNOWN")
}

func (c *call) manifest() (*images.Manifest, error) {
	if m := Resolve(c.view, c.ref); m != nil {
		return m, nil
	}
	return nil, newError(http.StatusNotFound, "MANIFEST_UNKNOWN", "the servers have no image %.400q: send it with holt push", c.ref)
}

func (g *Registry) send(c *call, digest, mediaType, unknown string) error {
	if c.Method == http.MethodGet { // a push asks with HEAD, and should upload the blob instead of waiting
		if err := g.Replica.AwaitRestore(c.Context(), c.key(digest)); err != nil {
			return err
		}
	}
	c.w.Header().Set("Content-Type", mediaType)
	c.w.Header().Set(headerDigest, digest)
	return orUnknown(g.Replica.Serve(c.w, c.Request, c.key(digest)), http.StatusNotFound, unknown)
}
