package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
)

var (
	nodeKind   = schema.GroupKind{Kind: "Node"}
	policyKind = schema.GroupKind{Group: apply.Ingress.Group, Kind: "NetworkPolicy"}
	routeKind  = schema.GroupKind{Group: apply.Gateway.Group, Kind: "HTTPRoute"}
)

// key identifies an object regardless of its API version.
type key struct {
	kind            schema.GroupKind
	namespace, name string
}

func keyOf(u object) key { return key{kindOf(u), u.GetNamespace(), u.GetName()} }

// String formats the key the way a plan shows an object.
func (k key) String() string {
	return k.kind.Kind + " " + strings.TrimPrefix(k.namespace+"/"+k.name, "/")
}

func kindOf(u object) schema.GroupKind { return u.GroupVersionKind().GroupKind() }

func is(u object, kinds ...schema.GroupKind) bool { return slices.Contains(kinds, kindOf(u)) }

func newObject(kind schema.GroupKind, namespace, name string) object {
	u := &unstructured.Unstructured{}
	u.SetGroupVersionKind(kind.WithVersion("v1"))
	u.SetNamespace(namespace)
	u.SetName(name)
	return u
}

// field returns the value at a dotted path without copying it. If the value is missing or has another type, field
// returns the zero value.
func field[T any](u object, path string) T {
	found, _, _ := unstructured.NestedFieldNoCopy(u.Object, strings.Split(path, ".")...)
	value, _ := found.(T)
	return value
}

// typed converts content as far as it fits the type. The server reports what does not fit.
func typed[T any](content map[string]any) *T {
	value := new(T)
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(content, value)
	return value
}

func typedPodSpec(u object) *corev1.PodSpec { return typed[corev1.PodSpec](apply.PodSpec(u)) }

// imageField is the place of an image's name in an object. Writing to parent changes the object.
type imageField struct {
	parent map[string]any
	name   string
}

// imageFields returns the images of an object's containers, init containers and image volumes.
func imageFields(u object) []imageField {
	var all []imageField
	spec := apply.PodSpec(u)
	for _, container := range slices.Concat(mapsIn(spec["initContainers"]), mapsIn(spec["containers"])) {
		all = append(all, imageField{container, "image"})
	}
	for _, volume := range mapsIn(spec["volumes"]) {
		if source, ok := volume["image"].(map[string]any); ok {
			all = append(all, imageField{source, "reference"})
		}
	}
	return all
}

// mapsIn returns the maps in a list, without copying them. It returns nil for anything that is not a list.
func mapsIn(value any) []map[string]any {
	var all []map[string]any
	list, _ := value.([]any)
	for _, item := range list {
		if content, ok := item.(map[string]any); ok {
			all = append(all, content)
		}
	}
	return all
}

// isRecreated reports whether a Deployment stops its old pods before it starts new ones.
func isRecreated(u object) bool { return field[string](u, "spec.strategy.type") == "Recreate" }

func mountedClaims(u object) (all []key) {
	for _, v := range typedPodSpec(u).Volumes {
		if v.PersistentVolumeClaim != nil {
			all = append(all, key{apply.Claim, u.GetNamespace(), v.PersistentVolumeClaim.ClaimName})
		}
	}
	return all
}

func hasCondition(u object, kind string) bool { return conditionStatus(u, kind) == "True" }

// conditionStatus returns the status of a condition, or nil if the object does not have it.
func conditionStatus(u object, kind string) any {
	for _, c := range mapsIn(field[[]any](u, "status.conditions")) {
		if c["type"] == kind {
			return c["status"]
		}
	}
	return nil
}

// annotationPatch returns a merge patch for annotations. A nil value removes one.
func annotationPatch(annotations map[string]any) map[string]any {
	return map[string]any{"metadata": map[string]any{"annotations": annotations}}
}

func overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(item T) bool { return slices.Contains(b, item) })
}

// podTemplate returns the pod template of a workload or a revision without copying it.
func podTemplate(u object) map[string]any {
	switch kindOf(u) {
	case apply.CronJob:
		return field[map[string]any](u, "spec.jobTemplate.spec.template")
	case apply.ControllerRevision:
		return field[map[string]any](u, "data.spec.template")
	}
	return field[map[string]any](u, "spec.template")
}

func templateOf(u object) *corev1.PodTemplateSpec {
	return typed[corev1.PodTemplateSpec](podTemplate(u))
}

// setTemplate replaces the pod template of a workload that has one.
func setTemplate(u object, template *corev1.PodTemplateSpec) {
	content, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(template) // the API's types always encode
	stored := podTemplate(u)
	clear(stored)
	maps.Copy(stored, content)
}

// podObject returns just enough of a pod to name, patch or delete it.
func podObject(pod *corev1.Pod) object {
	u := newObject(apply.Pod, pod.Namespace, pod.Name)
	u.SetUID(pod.UID)
	u.SetResourceVersion(pod.ResourceVersion)
	return u
}

func isHeadless(service object) bool {
	return field[string](service, "spec.clusterIP") == corev1.ClusterIPNone
}

// aliasTarget returns the name of the Service to which a Compose service's name leads, or "" if the Service is no alias.
func aliasTarget(service object) string {
	name, _, _ := strings.Cut(field[string](service, "spec.externalName"), ".")
	return name
}

// dataOf returns the content of a Secret or a ConfigMap.
func dataOf(u object) map[string][]byte {
	binary := typed[corev1.ConfigMap](u.Object).BinaryData
	texts := field[map[string]any](u, "data")
	if is(u, apply.Secret) {
		binary = typed[corev1.Secret](u.Object).Data
		texts = field[map[string]any](u, "stringData")
	}
	data := map[string][]byte{}
	maps.Copy(data, binary)
	for name, text := range texts {
		data[name] = fmt.Append(nil, text)
	}
	return data
}

func byKey(objects []object) map[key]object {
	all := map[key]object{}
	for _, u := range objects {
		all[keyOf(u)] = u
	}
	return all
}
