package registry

import (
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/kinds"
)

// deleteManifest deletes one tag, or a manifest with all its tags. An object that is already gone counts as deleted. Any
// other failure stops it, and the tags deleted so far stay deleted.
func (g *Registry) deleteManifest(c *call) error {
	m, err := c.manifest()
	if err != nil {
		return err
	}
	id := kinds.ManifestID(m.Namespace, m.Spec.Repository, m.Spec.Digest)
	byDigest := c.ref.Tag == ""
	for index := range c.view.ByIndex(images.ManifestStore, kinds.ByManifest, id) {
		if byDigest {
			return newError(http.StatusConflict, "DENIED", "this manifest is part of the image index %s: delete the index first", index.Name)
		}
	}
	for tag := range c.view.ByIndex(images.TagStore, kinds.ByManifest, id) {
		if byDigest || tag.Key == tagKey(c.ref) {
			if err := g.Writer.Delete(c.Context(), images.Tags, m.Namespace, tag.Name, ifUnchanged(tag.Value)); deleteFailed(err) {
				return err
			}
		}
	}
	if byDigest {
		if err := g.Writer.Delete(c.Context(), images.Manifests, m.Namespace, m.Name, metav1.DeleteOptions{}); deleteFailed(err) {
			return err
		}
	}
	c.w.WriteHeader(http.StatusAccepted)
	return nil
}

func ifUnchanged(obj fsm.Value) metav1.DeleteOptions {
	return *metav1.NewRVDeletionPrecondition(obj.GetResourceVersion())
}

// deleteFailed treats an object that is already gone as deleted.
func deleteFailed(err error) bool { return err != nil && !apierrors.IsNotFound(err) }
