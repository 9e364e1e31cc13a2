package apply

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// The kinds that other objects need first.
var (
	Namespace  = schema.GroupKind{Kind: "Namespace"}
	Definition = schema.GroupKind{Group: "apiextensions.k8s.io", Kind: "CustomResourceDefinition"}
)

// Decode turns the result of manifests.Read into objects. It removes what a server has added to an exported object.
func Decode(manifests []json.RawMessage) ([]*unstructured.Unstructured, error) {
	var objects []*unstructured.Unstructured
	for _, raw := range manifests {
		u := &unstructured.Unstructured{}
		if u.UnmarshalJSON(raw) != nil { // the error may quote a Secret
			return nil, fmt.Errorf("object %d of the manifests has no valid apiVersion and kind", len(objects)+1)
		}
		if err := json.Unmarshal(raw, &metav1.PartialObjectMetadata{}); err != nil {
			return nil, fmt.Errorf("%s: %w; put quotes around string values", Name(u), err)
		}
		if u.GetName() == "" {
			return nil, fmt.Errorf("an object of kind %q has no metadata.name: give it a name", u.GetKind())
		}
		for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"} {
			unstructured.RemoveNestedField(u.Object, "metadata", field)
		}
		objects = append(objects, u)
	}
	return objects, nil
}

// Name returns kind/name, in the form that kubectl accepts. Control characters are escaped.
func Name(u *unstructured.Unstructured) string {
	return strings.Trim(strconv.Quote(strings.ToLower(u.GetKind())+"/"+u.GetName()), `"`)
}

// Sorted returns the objects with dependencies first. Objects of one rank keep their order.
func Sorted(objects []*unstructured.Unstructured) []*unstructured.Unstructured {
	return slices.SortedStableFunc(slices.Values(objects), func(a, b *unstructured.Unstructured) int { return cmp.Compare(Rank(a), Rank(b)) })
}

// Rank returns an object's place in the order of Sorted. Objects of one rank can be applied together.
func Rank(u *unstructured.Unstructured) int {
	switch u.GetKind() {
	case Namespace.Kind:
		return 0
	case Definition.Kind:
		return 1
	case "ServiceAccount", "Secret", "ConfigMap", "LimitRange", "ResourceQuota", "PriorityClass", "StorageClass", "Role", "ClusterRole":
		return 2
	case "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration": // last, because their webhooks are not running yet
		return 4
	}
	return 3
}
