package openapi

import (
	"net/http"
	"reflect"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/document"
	"github.com/holt-project/holt/server/kinds"
)

const (
	pathV2 = "/openapi/v2"
	pathV3 = "/openapi/v3"

	typeJSON = "application/json"
	// typeProtobuf is the Content-Type of responses. Clients ask for it by an older name too, which is not a valid media
	// type.
	typeProtobuf    = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
	typeOldProtobuf = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
)

// builder returns a document, and builds it if necessary.
type builder func() (*document.Document, error)

// Docs serves the descriptions of the API.
type Docs struct {
	groups []group
	gvks   map[reflect.Type][]schema.GroupVersionKind
	// v2, v2pb and v3 are the documents of the built-in kinds.
	v2, v2pb builder
	v3       map[string]builder

	catalog catalog.Source
	cache   document.Cache
	builds  chan struct{} // holds one element for each running build of a custom group
}

// New prepares the documents of the built-in kinds and of a catalog. It fails when a kind's types cannot be described.
func New(builtin *kinds.Registry, source catalog.Source) (*Docs, error) {
	gvks, err := types(builtin)
	if err != nil {
		return nil, err
	}
	d := &Docs{groups: groups(builtin), gvks: gvks, v3: map[string]builder{}, catalog: source, builds: make(chan struct{}, maxBuilds)}
	d.v2 = sync.OnceValues(d.buildV2)
	d.v2pb = sync.OnceValues(d.buildProtobuf)
	for _, g := range d.groups {
		d.v3[pathOf(g.gv)] = sync.OnceValues(func() (*document.Document, error) { return d.buildV3(g, &catalog.API{}) })
	}
	return d, nil
}

// ServeHTTP answers under /openapi/.
func (d *Docs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := d.catalog(r.Context())
	switch path := strings.TrimSuffix(r.URL.Path, "/"); path {
	case pathV2:
		d.serveV2(w, r, c)
	case pathV3:
		serve(w, r, func() (*document.Document, error) { return buildIndex(d.publishedV3(c)) })
	default:
		if p, ok := d.publishedV3(c)[strings.TrimPrefix(path, pathV3+"/")]; ok {
			p.ServeHTTP(w, r)
			return
		}
		document.NotFound(w, r)
	}
}

func (d *Docs) serveV2(w http.ResponseWriter, r *http.Request, c catalog.Catalog) {
	send := func(mediaType string, builtin builder, merge func(catalog.Catalog) (*document.Document, error)) {
		serve(w, r, func() (*document.Document, error) {
			if len(c) == 0 {
				return builtin()
			}
			return d.cache.Get(mediaType, c.Hash(), func() (*document.Document, error) { return merge(c) })
		})
	}
	for _, accepted := range document.Accepted(r) {
		switch accepted.Name {
		case typeProtobuf, typeOldProtobuf:
			send(typeProtobuf, d.v2pb, d.mergedProtobuf)
			return
		case typeJSON, "application/*", "*/*":
			send(typeJSON, d.v2, d.mergedJSON)
			return
		}
	}
	document.NotAcceptable(w, typeJSON, typeProtobuf)
}

func serve(w http.ResponseWriter, r *http.Request, build builder) {
	doc, err := build()
	if err != nil {
		document.WriteError(w, apierrors.NewInternalError(err))
		return
	}
	doc.ServeHTTP(w, r)
}

func (d *Docs) buildV2() (*document.Document, error) {
	all := make([]*described, len(d.groups))
	for i, g := range d.groups {
		var err error
		if all[i], err = describeGroup(g, d.gvks); err != nil {
			return nil, err
		}
	}
	return document.JSON(typeJSON, merged(all...))
}

func (d *Docs) buildProtobuf() (*document.Document, error) {
	doc, err := d.v2()
	if err != nil {
		return nil, err
	}
	data, err := toProtobuf(doc.Body())
	if err != nil {
		return nil, err
	}
	return document.New(typeProtobuf, data), nil
}
