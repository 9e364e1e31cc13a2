package registry

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

const headerDigest = "Docker-Content-Digest"

// Writer writes objects through the API, as a server.
type Writer interface {
	Create(context.Context, schema.GroupVersionResource, client.Object) error
	Update(ctx context.Context, r schema.GroupVersionResource, obj client.Object, subresource string) error
	Delete(ctx context.Context, r schema.GroupVersionResource, namespace, name string, opts metav1.DeleteOptions) error
}

// Registry serves the paths below images.Path.
type Registry struct {
	Replica *replica.Replica
	Authz   auth.Rules
	Writer  Writer

	uploads uploads
	// parsing is held while a manifest is in memory.
	parsing sync.Mutex
}

// call is one request.
type call struct {
	*http.Request
	target
	w    http.ResponseWriter
	user auth.User
	// view is the state against which the request was authorized. space is the UID of its namespace, which owns its blobs.
	view  fsm.View
	space string
}

// Serve answers a request of an authenticated user.
func (g *Registry) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	w.Header().Del("Www-Authenticate")
	c := &call{Request: r, w: w, user: user}
	if err := g.serve(c); err != nil {
		c.fail(err)
		c.discardBody()
	}
}

// serve handles a request. If it returns an error, the caller writes the response.
func (g *Registry) serve(c *call) (err error) {
	switch c.URL.Path {
	case images.Path:
		return c.json(http.StatusOK, "application/json", struct{}{})
	case images.PathPlatforms:
		return g.listPlatforms(c)
	}
	c.target, err = parseTarget(c.Method, c.URL.Path)
	if err != nil {
		return err
	}
	if err := g.admit(c.Context(), c); err != nil {
		return err
	}
	return c.serve(g, c)
}

// Close discards the unfinished uploads.
func (g *Registry) Close() { g.uploads.close() }

func (c *call) key(digest string) blobs.Key { return blobs.Key{Space: c.space, Digest: digest} }

func (c *call) location(rest string) string { return images.Path + c.ref.Repository() + "/" + rest }

// json writes a response. It always returns nil, so that a handler can end with it.
func (c *call) json(status int, mediaType string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	body = append(body, '\n')
	c.w.Header().Set("Content-Type", mediaType)
	c.w.Header().Set("Content-Length", strconv.Itoa(len(body))) // so that the response is complete before the handler returns
	c.w.WriteHeader(status)
	_, _ = c.w.Write(body) // fails only if the client has left
	return nil
}

// created answers that the blob or manifest is stored.
func (c *call) created(endpoint, digest string) error {
	c.w.Header().Set("Location", c.location(endpoint+"/"+digest))
	c.w.Header().Set(headerDigest, digest)
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// receive appends at most limit bytes of the body. It fails if the client stalls.
func (c *call) receive(w *blobs.Writer, limit int64) error {
	control := http.NewResponseController(c.w)
	deadline := func(t time.Time) { _ = control.SetReadDeadline(t) } // the API's connections all have deadlines
	defer deadline(time.Time{})
	body := replica.BeforeRead{Reader: io.LimitReader(c.Body, limit), Do: func() { deadline(time.Now().Add(replica.StallTimeout)) }}
	return w.Append(body, c.ContentLength)
}
