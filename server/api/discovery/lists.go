package discovery

import (
	"cmp"
	"strings"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func typeMeta(kind string) metav1.TypeMeta { return metav1.TypeMeta{Kind: kind, APIVersion: "v1"} }

// apiVersions is the legacy form of the core group. It lists no address, so clients keep the address that they used.
func apiVersions(gvs []groupVersion) *metav1.APIVersions {
	list := &metav1.APIVersions{TypeMeta: typeMeta("APIVersions"), Versions: []string{},
		ServerAddressByClientCIDRs: []metav1.ServerAddressByClientCIDR{}}
	for _, gv := range gvs {
		list.Versions = append(list.Versions, gv.name.Version)
	}
	return list
}

// apiGroups is the legacy form of the named groups. A group's first version is preferred.
func apiGroups(gvs []groupVersion) []metav1.APIGroup {
	groups := []metav1.APIGroup{}
	for i, gv := range gvs {
		version := metav1.GroupVersionForDiscovery{GroupVersion: gv.name.String(), Version: gv.name.Version}
		if i == 0 || gvs[i-1].name.Group != gv.name.Group {
			groups = append(groups, metav1.APIGroup{Name: gv.name.Group, PreferredVersion: version})
		}
		group := &groups[len(groups)-1]
		group.Versions = append(group.Versions, version)
	}
	return groups
}

// aggregated is the aggregated form of some groups.
func aggregated(gvs []groupVersion) *apidiscoveryv2.APIGroupDiscoveryList {
	list := &apidiscoveryv2.APIGroupDiscoveryList{
		TypeMeta: metav1.TypeMeta{Kind: "APIGroupDiscoveryList", APIVersion: apidiscoveryv2.SchemeGroupVersion.String()},
		Items:    []apidiscoveryv2.APIGroupDiscovery{},
	}
	for i, gv := range gvs {
		version := apidiscoveryv2.APIVersionDiscovery{Version: gv.name.Version, Resources: aggregatedResources(gv),
			Freshness: apidiscoveryv2.DiscoveryFreshnessCurrent}
		if gv.stale() {
			version.Freshness = apidiscoveryv2.DiscoveryFreshnessStale
		}
		if i == 0 || gvs[i-1].name.Group != gv.name.Group {
			list.Items = append(list.Items, apidiscoveryv2.APIGroupDiscovery{ObjectMeta: metav1.ObjectMeta{Name: gv.name.Group}})
		}
		group := &list.Items[len(list.Items)-1]
		group.Versions = append(group.Versions, version)
	}
	return list
}

// aggregatedResources nests subresources in their resources. Custom metrics are subresources without a resource; their
// parent gets an empty kind, which clients skip.
func aggregatedResources(gv groupVersion) []apidiscoveryv2.APIResourceDiscovery {
	var all []apidiscoveryv2.APIResourceDiscovery
	index := map[string]int{}
	for _, r := range gv.resources() {
		name, subresource, nested := strings.Cut(r.Name, "/")
		if _, ok := index[name]; !ok {
			scope := apidiscoveryv2.ScopeCluster
			if r.Namespaced {
				scope = apidiscoveryv2.ScopeNamespace
			}
			index[name] = len(all)
			all = append(all, apidiscoveryv2.APIResourceDiscovery{Resource: name, Scope: scope, ResponseKind: &metav1.GroupVersionKind{}})
		}
		kind := &metav1.GroupVersionKind{Group: r.Group, Version: r.Version, Kind: r.Kind}
		if r.Version == "" {
			kind.Group = cmp.Or(r.Group, gv.name.Group)
			kind.Version = gv.name.Version
		}
		out := &all[index[name]]
		if nested {
			out.Subresources = append(out.Subresources,
				apidiscoveryv2.APISubresourceDiscovery{Subresource: subresource, ResponseKind: kind, Verbs: r.Verbs})
			continue
		}
		out.ResponseKind = kind
		out.SingularResource = r.SingularName
		out.Verbs = r.Verbs
		out.ShortNames = r.ShortNames
		out.Categories = r.Categories
	}
	return all
}
