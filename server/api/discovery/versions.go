package discovery

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/kinds"
)

// builtinPriority is in the range of Kubernetes' built-in groups. As a version priority it beats every APIService.
const builtinPriority = 17000

// groupVersion is the input of both forms of discovery.
type groupVersion struct {
	name                           schema.GroupVersion
	groupPriority, versionPriority int32
	builtin                        []*kinds.Kind
	added                          *catalog.API // nil if the catalog adds nothing
}

func builtinVersions(reg *kinds.Registry) []groupVersion {
	var all []groupVersion
	for _, k := range reg.Served() {
		name := k.GVK.GroupVersion()
		i := slices.IndexFunc(all, func(gv groupVersion) bool { return gv.name == name })
		if i < 0 {
			i = len(all)
			all = append(all, groupVersion{name: name, groupPriority: builtinPriority, versionPriority: builtinPriority})
		}
		all[i].builtin = append(all[i].builtin, k)
	}
	return all
}

// merge returns all group versions in the order of preference. The versions of a group are adjacent.
func merge(builtin []groupVersion, c catalog.Catalog) []groupVersion {
	all := slices.Clone(builtin)
	for _, api := range c {
		if i := slices.IndexFunc(builtin, func(gv groupVersion) bool { return gv.name == api.GroupVersion }); i >= 0 {
			all[i].added = api
			continue
		}
		all = append(all, groupVersion{name: api.GroupVersion, groupPriority: api.GroupPriority, versionPriority: api.VersionPriority, added: api})
	}
	priority := map[string]int32{}
	for _, gv := range all {
		priority[gv.name.Group] = max(priority[gv.name.Group], gv.groupPriority)
	}
	slices.SortFunc(all, func(a, b groupVersion) int {
		if a.name.Group != b.name.Group {
			return cmp.Or(cmp.Compare(priority[b.name.Group], priority[a.name.Group]), cmp.Compare(a.name.Group, b.name.Group))
		}
		return cmp.Or(cmp.Compare(b.versionPriority, a.versionPriority), version.CompareKubeAwareVersionStrings(b.name.Version, a.name.Version))
	})
	return all
}

// stale reports whether another API server serves the version and is not responding.
func (gv groupVersion) stale() bool {
	return gv.added != nil && gv.added.Remote != nil && !gv.added.Remote.Available
}

// resources lists the resources and subresources in the legacy form.
func (gv groupVersion) resources() []metav1.APIResource {
	if gv.added != nil && gv.added.Remote != nil {
		return gv.added.Remote.Resources
	}
	var all []metav1.APIResource
	for _, k := range gv.builtin {
		all = append(all, builtinResources(k)...)
	}
	if gv.added == nil {
		return all
	}
	for _, d := range gv.added.Definitions {
		if !slices.ContainsFunc(gv.builtin, func(k *kinds.Kind) bool { return k.Resource == d.Spec.Names.Plural }) {
			all = append(all, customResources(d, gv.added.Version(&d.Spec).Subresources)...)
		}
	}
	return all
}

func builtinResources(k *kinds.Kind) []metav1.APIResource {
	all := []metav1.APIResource{{
		Name: k.Resource, SingularName: k.Singular, Namespaced: k.Namespaced, Kind: k.GVK.Kind,
		Verbs: k.Verbs(), ShortNames: k.ShortNames, Categories: k.Categories,
	}}
	for _, name := range slices.Sorted(maps.Keys(k.Subresources)) {
		sub := k.Subresources[name]
		r := metav1.APIResource{Name: k.Resource + "/" + name, Namespaced: k.Namespaced, Kind: sub.GVK.Kind, Verbs: sub.Verbs()}
		if sub.GVK.GroupVersion() != k.GVK.GroupVersion() {
			r.Group = sub.GVK.Group
			r.Version = sub.GVK.Version
		}
		all = append(all, r)
	}
	return all
}

func customResources(d *apiextensionsv1.CustomResourceDefinition, subs *apiextensionsv1.CustomResourceSubresources) []metav1.APIResource {
	names := &d.Status.AcceptedNames
	namespaced := d.Spec.Scope == apiextensionsv1.NamespaceScoped
	verbs := []string{"delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"}
	if d.DeletionTimestamp != nil {
		verbs = []string{"delete", "deletecollection", "get", "list", "watch"}
	}
	all := []metav1.APIResource{{
		Name: names.Plural, SingularName: names.Singular, Namespaced: namespaced, Kind: names.Kind,
		Verbs: verbs, ShortNames: names.ShortNames, Categories: names.Categories, StorageVersionHash: storageVersionHash(d),
	}}
	verbs = []string{"get", "patch", "update"}
	if subs != nil && subs.Status != nil {
		all = append(all, metav1.APIResource{Name: names.Plural + "/status", Namespaced: namespaced, Kind: names.Kind, Verbs: verbs})
	}
	if subs != nil && subs.Scale != nil {
		all = append(all, metav1.APIResource{Name: names.Plural + "/scale", Namespaced: namespaced,
			Group: "autoscaling", Version: "v1", Kind: "Scale", Verbs: verbs})
	}
	return all
}

// storageVersionHash has the value that Kubernetes publishes.
func storageVersionHash(d *apiextensionsv1.CustomResourceDefinition) string {
	for _, v := range d.Spec.Versions {
		if v.Storage {
			sum := sha256.Sum256([]byte(d.Spec.Group + "/" + v.Name + "/" + d.Spec.Names.Kind))
			return base64.StdEncoding.EncodeToString(sum[:8])
		}
	}
	return ""
}
