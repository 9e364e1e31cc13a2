package namespace

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

type object = *unstructured.Unstructured

const (
	gatewayGroup  = "gateway.networking.k8s.io"
	rbacGroup     = "rbac.authorization.k8s.io"
	snapshotGroup = "snapshot.storage.k8s.io"
)

var (
	podKind         = schema.GroupKind{Kind: "Pod"}
	claimKind       = schema.GroupKind{Kind: "PersistentVolumeClaim"}
	serviceKind     = schema.GroupKind{Kind: "Service"}
	secretKind      = schema.GroupKind{Kind: "Secret"}
	configMapKind   = schema.GroupKind{Kind: "ConfigMap"}
	endpointsKind   = schema.GroupKind{Kind: "Endpoints"}
	quotaKind       = schema.GroupKind{Kind: "ResourceQuota"}
	limitRangeKind  = schema.GroupKind{Kind: "LimitRange"}
	replicationKind = schema.GroupKind{Kind: "ReplicationController"}
	deploymentKind  = schema.GroupKind{Group: "apps", Kind: "Deployment"}
	replicaSetKind  = schema.GroupKind{Group: "apps", Kind: "ReplicaSet"}
	statefulSetKind = schema.GroupKind{Group: "apps", Kind: "StatefulSet"}
	daemonSetKind   = schema.GroupKind{Group: "apps", Kind: "DaemonSet"}
	revisionKind    = schema.GroupKind{Group: "apps", Kind: "ControllerRevision"}
	jobKind         = schema.GroupKind{Group: "batch", Kind: "Job"}
	cronJobKind     = schema.GroupKind{Group: "batch", Kind: "CronJob"}
	ingressKind     = schema.GroupKind{Group: "networking.k8s.io", Kind: "Ingress"}
	sliceKind       = schema.GroupKind{Group: "discovery.k8s.io", Kind: "EndpointSlice"}
	roleKind        = schema.GroupKind{Group: rbacGroup, Kind: "Role"}
	bindingKind     = schema.GroupKind{Group: rbacGroup, Kind: "RoleBinding"}
	gatewayKind     = schema.GroupKind{Group: gatewayGroup, Kind: "Gateway"}

	// workloadLayers has the kinds that run pods, each owner before its dependents.
	workloadLayers = [][]schema.GroupKind{
		{deploymentKind, statefulSetKind, daemonSetKind, cronJobKind, replicationKind},
		{replicaSetKind, jobKind},
		{podKind},
	}
	// siteKinds are the kinds that claim host names.
	siteKinds = []schema.GroupKind{ingressKind, gatewayKind, {Group: gatewayGroup, Kind: "HTTPRoute"},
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
	known := []string{ingressKind.Group, sliceKind.Group, rbacGroup, gatewayGroup, snapshotGroup, "resource.k8s.io"}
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

// podSpecOf returns the pod spec of a workload or a revision without copying it. It is nil for other objects.
func podSpecOf(u object) map[string]any {
	for _, path := range []string{"spec", "spec.template.spec", "spec.jobTemplate.spec.template.spec", "data.spec.template.spec"} {
		if spec := field[map[string]any](u.Object, path); spec["containers"] != nil {
			return spec
		}
	}
	return nil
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
