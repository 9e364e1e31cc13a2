package namespace

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

type object = *unstructured.Unstructured

const (
	gatewayGroup  = "gateway.networking.k8s.io"
	rbacGroup     = "rbac.authorization.k8s.io"
	snapshotGroup = "snapshot.storage.k8s.io"
)

var (
	endpointsKind   = schema.GroupKind{Kind: "Endpoints"}
	quotaKind       = schema.GroupKind{Kind: "ResourceQuota"}
	limitRangeKind  = schema.GroupKind{Kind: "LimitRange"}
	replicationKind = schema.GroupKind{Kind: "ReplicationController"}
	sliceKind       = schema.GroupKind{Group: "discovery.k8s.io", Kind: "EndpointSlice"}
	roleKind        = schema.GroupKind{Group: rbacGroup, Kind: "Role"}
	bindingKind     = schema.GroupKind{Group: rbacGroup, Kind: "RoleBinding"}

	// workloadLayers has the kinds that run pods, each owner before its dependents.
	workloadLayers = [][]schema.GroupKind{
		{apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.CronJob, replicationKind},
		{apply.ReplicaSet, apply.Job},
		{apply.Pod},
	}
	// siteKinds are the kinds that claim host names.
	siteKinds = []schema.GroupKind{apply.Ingress, apply.Gateway, {Group: gatewayGroup, Kind: "HTTPRoute"},
		{Group: gatewayGroup, Kind: "GRPCRoute"}, {Group: gatewayGroup, Kind: "TLSRoute"}}
	// transientGroups have objects that describe the moment, or that the servers restore themselves.
	transientGroups = []string{"events.k8s.io", "coordination.k8s.io", "certificates.k8s.io", "storage.k8s.io", "metrics.k8s.io", images.Group}
)

// key identifies an object within its namespace.
type key struct {
	schema.GroupKind
	name string
}

func kindOf(u object) schema.GroupKind { return u.GroupVersionKind().GroupKind() }

func keyOf(u object) key { return key{kindOf(u), u.GetName()} }

func keyOfOwner(ref metav1.OwnerReference) key {
	return key{schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind(), ref.Name}
}

func byKey(objects []object) map[key]object {
	all := make(map[key]object, len(objects))
	for _, u := range objects {
		all[keyOf(u)] = u
	}
	return all
}

func is(u object, kinds ...schema.GroupKind) bool { return slices.Contains(kinds, kindOf(u)) }

func isWorkload(u object) bool {
	return slices.ContainsFunc(workloadLayers, func(layer []schema.GroupKind) bool { return is(u, layer...) })
}

func isControlledBy(u object, kinds ...schema.GroupKind) bool {
	ref := metav1.GetControllerOf(u)
	return ref != nil && slices.Contains(kinds, keyOfOwner(*ref).GroupKind)
}

func isTransient(kind schema.GroupKind) bool {
	return kind == schema.GroupKind{Kind: "Event"} || slices.Contains(transientGroups, kind.Group)
}

// isCustom reports whether a kind is one that Holt itself does not act on.
func isCustom(kind schema.GroupKind) bool {
	known := []string{apply.Ingress.Group, sliceKind.Group, rbacGroup, gatewayGroup, snapshotGroup, "resource.k8s.io"}
	return strings.Contains(kind.Group, ".") && !slices.Contains(known, kind.Group) && !isTransient(kind)
}

// field returns the value at a dotted path without copying it, or the zero value.
func field[T any](content map[string]any, path string) T {
	found, _, _ := unstructured.NestedFieldNoCopy(content, strings.Split(path, ".")...)
	value, _ := found.(T)
	return value
}

// mapsAt returns the maps in the list at a dotted path, without copying them.
func mapsAt(content map[string]any, path string) (all []map[string]any) {
	for _, item := range field[[]any](content, path) {
		if m, isMap := item.(map[string]any); isMap {
			all = append(all, m)
		}
	}
	return all
}

func typed[T any](u object) *T {
	value := new(T)
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, value) // the API has validated it
	return value
}

// annotate sets an annotation, or removes it if the value is empty.
func annotate(u object, name, value string) {
	if value == "" {
		unstructured.RemoveNestedField(u.Object, "metadata", "annotations", name)
		return
	}
	_ = unstructured.SetNestedField(u.Object, value, "metadata", "annotations", name) // annotations are a map
}

func isImage(u object) bool { return kindOf(u).Group == images.Group }
