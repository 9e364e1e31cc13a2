package openapi

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/document"
)

// maxBuilds bounds the documents of custom groups that are built at a time. A build takes many times its result in memory.
const maxBuilds = 2

// published is a document of version 3, whose hash may be known without a build.
type published struct {
	hash  func() (string, error)
	build builder
}

func byContent(build builder) published {
	return published{build: build, hash: func() (string, error) {
		doc, err := build()
		if err != nil {
			return "", err
		}
		return doc.Hash(), nil
	}}
}

// publishedV3 returns the documents of version 3 by the paths that they describe.
func (d *Docs) publishedV3(c catalog.Catalog) map[string]published {
	all := map[string]published{}
	for path, build := range d.v3 {
		all[path] = byContent(build)
	}
	for _, api := range c {
		path := pathOf(api.GroupVersion)
		switch {
		case api.Remote == nil:
			all[path] = d.customV3(api)
		case api.Remote.OpenAPIV3 != nil:
			all[path] = byContent(func() (*document.Document, error) { return api.Remote.OpenAPIV3, nil })
		}
	}
	return all
}

// customV3 publishes a group version with CRDs. Its hash also covers the built-in part, which an upgrade changes.
func (d *Docs) customV3(api *catalog.API) published {
	g := group{gv: api.GroupVersion}
	builtin := d.groups[0]
	if i := slices.IndexFunc(d.groups, func(b group) bool { return b.gv == g.gv }); i >= 0 {
		g = d.groups[i]
		builtin = d.groups[i]
	}
	build := func() (*document.Document, error) {
		d.builds <- struct{}{}
		defer func() { <-d.builds }()
		return d.buildV3(g, api)
	}
	return published{
		build: func() (*document.Document, error) { return d.cache.Get(pathOf(g.gv), api.Hash(), build) },
		hash: func() (string, error) {
			hash, err := byContent(d.v3[pathOf(builtin.gv)]).hash()
			if err != nil {
				return "", err
			}
			return hash + api.Hash(), nil
		},
	}
}

func (d *Docs) buildV3(g group, added *catalog.API) (*document.Document, error) {
	described, err := describeGroup(g, d.gvks)
	if err != nil {
		return nil, err
	}
	for _, definition := range added.Definitions {
		if err := described.custom(added, definition, dialectV3); err != nil {
			return nil, err
		}
	}
	return document.JSON(typeJSON, document3(described))
}

func buildIndex(all map[string]published) (*document.Document, error) {
	type entry struct {
		URL string `json:"serverRelativeURL"`
	}
	paths := map[string]entry{}
	for name, p := range all {
		hash, err := p.hash()
		if err != nil {
			return nil, err
		}
		paths[name] = entry{URL: pathV3 + "/" + name + "?hash=" + hash}
	}
	return document.JSON(typeJSON, map[string]any{"paths": paths})
}

// ServeHTTP lets a client cache a URL with the current hash forever. It redirects a URL with an old hash.
func (p published) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	hash, err := p.hash()
	if err != nil {
		document.WriteError(w, apierrors.NewInternalError(err))
		return
	}
	requestedHash := r.URL.Query().Get("hash")
	if requestedHash != "" && requestedHash != hash {
		http.Redirect(w, r, r.URL.Path+"?hash="+hash, http.StatusMovedPermanently)
		return
	}
	doc, err := p.build()
	if err != nil {
		document.WriteError(w, apierrors.NewInternalError(err))
		return
	}
	if requestedHash != "" {
		const year = 365 * 24 * time.Hour
		w.Header().Set("Cache-Control", fmt.Sprintf("public, immutable, max-age=%d", int(year.Seconds())))
	}
	doc.ServeHTTP(w, r)
}
