package savednamespace

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
)

// The objects that every namespace gets, and those that the namespace default gets besides.
var (
	initialObjects    = []string{"v1/ServiceAccount/default", "v1/ConfigMap/kube-root-ca.crt"}
	apiServiceObjects = []string{"v1/Service/kubernetes", "v1/Endpoints/kubernetes", "discovery.k8s.io/v1/EndpointSlice/kubernetes"}
)

// IsBlank reports whether a namespace has only the objects that every namespace gets.
func IsBlank(saved holtapi.SavedNamespace) bool {
	for _, object := range saved.Objects {
		id := object.GetAPIVersion() + "/" + object.GetKind() + "/" + object.GetName()
		isAPIService := saved.Namespace.Name == metav1.NamespaceDefault && slices.Contains(apiServiceObjects, id)
		if !isAPIService && !slices.Contains(initialObjects, id) {
			return false
		}
	}
	return true
}

// Blobs returns the files of a namespace's pushed images, each once.
func Blobs(v fsm.View, namespace string) (blobs []images.Blob) {
	for o := range v.List(images.ManifestStore, namespace) {
		blobs = append(blobs, o.Value.(*images.Manifest).Spec.Blobs...)
	}
	slices.SortFunc(blobs, func(a, b images.Blob) int { return cmp.Compare(a.Digest, b.Digest) })
	return slices.Compact(blobs)
}
