package savednamespace

import (
	"cmp"
	"slices"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
)

// IsBlank reports whether a namespace has only the objects that every namespace gets.
func IsBlank(saved holtapi.SavedNamespace) bool {
	for _, object := range saved.Objects {
		id := object.GetAPIVersion() + "/" + object.GetKind() + "/" + object.GetName()
		if id != "v1/ServiceAccount/default" && id != "v1/ConfigMap/kube-root-ca.crt" {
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
