package catalog

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/document"
	"github.com/holt-project/holt/server/kinds"
)

// The priorities of custom resources, as in Kubernetes.
const (
	customGroupPriority   = 1000
	customVersionPriority = 100
)

// Source returns the current catalog.
type Source func(context.Context) Catalog

// Catalog lists each group version once. The same state always gives the same order.
type Catalog []*API

// API is one group version. Either Definitions or Remote is set.
type API struct {
	GroupVersion schema.GroupVersion
	// A higher priority comes first in discovery.
	GroupPriority, VersionPriority int32
	// Definitions are the stored CRDs that serve this version.
	Definitions []*apiextensionsv1.CustomResourceDefinition
	Remote      *Remote
}

// Remote is what another API server has last published.
type Remote struct {
	// Available is false if the last request for the resources failed.
	Available bool
	Resources []metav1.APIResource
	// Each document is nil if the server has not published it. Discovery is the source of Resources.
	Discovery, OpenAPIV2, OpenAPIV3 *document.Document
}

// Of lists the remote APIs and the established CRDs. A remote API hides the CRDs of its group version.
func Of(v fsm.View, remote ...*API) Catalog {
	c := append(Catalog(nil), remote...)
	index := map[schema.GroupVersion]*API{}
	for _, api := range remote {
		index[api.GroupVersion] = api
	}
	for o := range v.List(kinds.Definitions, "") {
		d := o.Value.(*apiextensionsv1.CustomResourceDefinition)
		if !apihelpers.IsCRDConditionTrue(d, apiextensionsv1.Established) {
			continue
		}
		for _, version := range d.Spec.Versions {
			if !version.Served {
				continue
			}
			gv := schema.GroupVersion{Group: d.Spec.Group, Version: version.Name}
			if index[gv] == nil {
				index[gv] = &API{GroupVersion: gv, GroupPriority: customGroupPriority, VersionPriority: customVersionPriority}
				c = append(c, index[gv])
			}
			if api := index[gv]; api.Remote == nil {
				api.Definitions = append(api.Definitions, d)
			}
		}
	}
	return c
}

// Version returns a CRD's entry for this API.
func (a *API) Version(d *apiextensionsv1.CustomResourceDefinitionSpec) apiextensionsv1.CustomResourceDefinitionVersion {
	for _, v := range d.Versions {
		if v.Name == a.GroupVersion.Version {
			return v
		}
	}
	return apiextensionsv1.CustomResourceDefinitionVersion{}
}

// Hash changes with the API. All servers compute the same hash.
func (a *API) Hash() string {
	parts := []string{fmt.Sprint(a.GroupVersion, a.GroupPriority, a.VersionPriority)}
	for _, d := range a.Definitions {
		parts = append(parts, string(d.UID), d.ResourceVersion)
	}
	if r := a.Remote; r != nil {
		parts = append(parts, fmt.Sprint(r.Available))
		for _, doc := range []*document.Document{r.Discovery, r.OpenAPIV2, r.OpenAPIV3} {
			if doc != nil {
				parts = append(parts, doc.Hash())
			}
		}
	}
	return hash(parts)
}

// Hash changes with any API of the catalog.
func (c Catalog) Hash() string {
	parts := make([]string, len(c))
	for i, api := range c {
		parts[i] = api.Hash()
	}
	return hash(parts)
}

func hash(parts []string) string {
	return fmt.Sprintf("%X", sha256.Sum256([]byte(strings.Join(parts, " "))))
}
