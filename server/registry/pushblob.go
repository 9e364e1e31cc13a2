package registry

import (
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/objects/tenants"
	"github.com/holt-project/holt/server/registry/blobs"
)

// newUpload begins an upload.
func (g *Registry) newUpload(c *call) (*upload, error) {
	owner := blobs.Owner{Space: c.space}
	if !g.restoresBlob(c) {
		owner.Tenant = new(tenants.Of(c.view, c.ref.Namespace))
	}
	return g.uploads.begin(c.space, func() (*blobs.Writer, error) { return g.Replica.Create(owner) })
}

// restoresBlob reports whether the request brings back a file of an existing image that this server lacks, as holt snapshot
// restore-images does. The namespace's share must not block that. Only an upload in a single request qualifies, because its
// content has to match the digest.
func (g *Registry) restoresBlob(c *call) bool {
	digest := c.URL.Query().Get("digest")
	if c.Method != http.MethodPost || !images.IsDigest(digest) {
		return false
	}
	if _, present := g.Replica.Blobs.Stat(c.key(digest)); present {
		return false
	}
	for o := range c.view.List(images.ManifestStore, c.ref.Namespace) {
		if slices.ContainsFunc(o.Value.(*images.Manifest).Spec.Blobs, func(b images.Blob) bool { return b.Digest == digest }) {
			return true
		}
	}
	return false
}

// beginUpload starts a blob upload, or mounts an existing blob. It ignores the source repository of a mount, because all
// repositories of a namespace share their blobs, and other namespaces are off limits.
func (g *Registry) beginUpload(c *call) error {
	if digest := c.URL.Query().Get("mount"); images.IsDigest(digest) {
		// If the blob is not found, for whatever reason, the mount falls back to an ordinary upload.
		if _, err := g.Replica.Size(c.Context(), c.key(digest)); err == nil {
			return c.created("blobs", digest)
		}
	}
	u, err := g.newUpload(c)
	switch {
	case err != nil:
		return err
	case c.URL.Query().Has("digest"):
		return g.finishUpload(c, u)
	}
	g.park(c, u)
	c.w.WriteHeader(http.StatusAccepted)
	return nil
}

// continueUpload handles a request for a parked upload. After a wrong Content-Range, the upload stays parked so that the
// client can try again. Any other failure discards it. Neither park nor end can fail: a temporary file that end cannot
// remove stays until the server restarts.
func (g *Registry) continueUpload(c *call) error {
	u := g.uploads.take(uploadKey{c.space, c.upload})
	switch {
	case u == nil:
		return newError(http.StatusNotFound, "BLOB_UPLOAD_UNKNOWN", "the upload has expired or finished, is in use, or was started on another server: push again")
	case c.Method == http.MethodGet:
		g.park(c, u)
		c.w.WriteHeader(http.StatusNoContent)
	case c.Method == http.MethodDelete:
		g.uploads.end(u)
		c.w.WriteHeader(http.StatusNoContent)
	case !continuesAt(c.Request, u.Size()):
		defer g.park(c, u)
		return newError(http.StatusRequestedRangeNotSatisfiable, "BLOB_UPLOAD_INVALID",
			"the Content-Range must begin at byte %d, and match the length of the body", u.Size())
	case c.Method == http.MethodPut:
		return g.finishUpload(c, u)
	default:
		if err := c.receive(u.Writer, math.MaxInt64); err != nil {
			g.uploads.end(u)
			return err
		}
		g.park(c, u)
		c.w.WriteHeader(http.StatusAccepted)
	}
	return nil
}

// continuesAt reports whether the request's Content-Range, if it has one, begins at size and matches the body's length.
func continuesAt(r *http.Request, size int64) bool {
	text := r.Header.Get("Content-Range")
	if text == "" {
		return true
	}
	var first, last int64
	if _, err := fmt.Sscanf(text, "%d-%d", &first, &last); err != nil {
		return false
	}
	lengthMatches := r.ContentLength < 0 || r.ContentLength == last-first+1
	return first == size && lengthMatches
}

// park keeps the upload for the next request, and tells the client where to continue.
func (g *Registry) park(c *call, u *upload) {
	c.w.Header().Set("Location", c.location("blobs/uploads/"+u.id))
	c.w.Header().Set("Docker-Upload-Uuid", u.id)
	c.w.Header().Set("Range", fmt.Sprintf("0-%d", max(u.Size()-1, 0)))
	g.uploads.park(u)
}

// finishUpload stores the blob on a majority of the servers. It ends the upload even if it fails. If only Spread fails,
// this server keeps the blob until a sweep finds it unused.
func (g *Registry) finishUpload(c *call, u *upload) error {
	defer g.uploads.end(u)
	digest := c.URL.Query().Get("digest")
	if err := checkDigest(digest); err != nil {
		return err
	}
	if err := c.receive(u.Writer, math.MaxInt64); err != nil {
		return err
	}
	if err := u.Commit(c.key(digest)); err != nil {
		return err
	}
	if err := g.Replica.Spread(c.Context(), c.space, images.Blob{Digest: digest, Size: u.Size()}); err != nil {
		return err
	}
	return c.created("blobs", digest)
}
