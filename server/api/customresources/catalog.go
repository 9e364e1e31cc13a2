package customresources

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// Clients reaches conversion webhooks.
type Clients interface {
	Client(serviceclient.Target) (*http.Client, *url.URL, error)
}

// Catalog keeps the custom kinds of one server up to date.
type Catalog struct {
	store   *fsm.Store
	clients Clients
	current atomic.Pointer[stamped]

	mu        sync.Mutex
	resources map[string]*resource // by the CRD's name; guarded by mu
}

// stamped is a registry with the stamp of the CRDs that it was built from.
type stamped struct {
	stamp    fsm.Stamp
	registry *kinds.Registry
}

// NewCatalog returns a catalog of the store's CRDs.
func NewCatalog(store *fsm.Store, clients Clients) *Catalog {
	return &Catalog{store: store, clients: clients}
}

// Kinds returns the current custom kinds.
func (c *Catalog) Kinds() *kinds.Registry {
	if r := c.builtFor(c.store.View()); r != nil {
		return r
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	view := c.store.View()
	if r := c.builtFor(view); r != nil {
		return r
	}
	next := make(map[string]*resource, len(c.resources))
	var all []*kinds.Kind
	for o := range view.List(kinds.Definitions, "") {
		d := o.Value.(*apiextensionsv1.CustomResourceDefinition)
		r := c.resources[o.Name]
		if r == nil || !r.adopt(d) {
			r = newResource(d, c)
		}
		next[o.Name] = r
		all = append(all, r.kinds...)
	}
	for name, r := range c.resources {
		if next[name] != r {
			r.end()
		}
	}
	built := &stamped{view.Stamp(kinds.Definitions), kinds.NewCustomRegistry(all)}
	c.resources = next
	c.current.Store(built)
	return built.registry
}

func (c *Catalog) builtFor(view fsm.View) *kinds.Registry {
	if s := c.current.Load(); s != nil && s.stamp == view.Stamp(kinds.Definitions) {
		return s.registry
	}
	return nil
}

// Run ends the lifetimes of outdated kinds even if no request comes. It returns when ctx ends.
func (c *Catalog) Run(ctx context.Context) {
	for ctx.Err() == nil {
		seen := c.store.View().Revision()
		c.Kinds()
		_ = c.store.WaitChange(ctx, seen, kinds.Definitions) // it fails only with ctx
	}
}
