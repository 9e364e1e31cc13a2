package registry

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/kinds"
)

// at returns a reference to another manifest in the same repository.
func at(ref images.Reference, digest string) images.Reference {
	return images.Reference{Namespace: ref.Namespace, Name: ref.Name, Digest: digest}
}

func get[T fsm.Value](v fsm.View, key fsm.Key) (obj T) {
	if o, found := v.Get(key); found {
		obj = o.Value.(T)
	}
	return obj
}

func tagKey(ref images.Reference) fsm.Key {
	return fsm.Key{Resource: images.TagStore, Namespace: ref.Namespace, Name: images.TagName(ref.Name, ref.Tag)}
}

// Resolve returns the manifest of a digest or a tag, or nil.
func Resolve(v fsm.View, ref images.Reference) *images.Manifest {
	if tag := get[*images.Tag](v, tagKey(ref)); tag != nil && ref.Digest == "" {
		ref.Digest = tag.Spec.Digest
	}
	return get[*images.Manifest](v, kinds.ManifestKey(ref.Namespace, ref.Name, ref.Digest))
}

// writeManifest creates the manifest, or marks an existing one as used so that it is not garbage collected.
func (g *Registry) writeManifest(ctx context.Context, v fsm.View, namespace string, spec images.ManifestSpec) error {
	key := kinds.ManifestKey(namespace, spec.Repository, spec.Digest)
	spec.UnusedSince = metav1.Time{}
	m := get[*images.Manifest](v, key)
	switch {
	case m == nil:
		m = &images.Manifest{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: key.Name}, Spec: spec}
		return g.Writer.Create(ctx, images.Manifests, m.DeepCopy())
	case m.Spec.UnusedSince.IsZero():
		return nil
	}
	m = m.DeepCopy()
	m.Spec.UnusedSince = metav1.Time{}
	return g.Writer.Update(ctx, images.Manifests, m, "")
}

func (g *Registry) writeTag(ctx context.Context, v fsm.View, ref images.Reference) error {
	key := tagKey(ref)
	spec := images.TagSpec{Repository: ref.Name, Tag: ref.Tag, Digest: ref.Digest}
	old := get[*images.Tag](v, key)
	switch {
	case old == nil:
		return g.Writer.Create(ctx, images.Tags, &images.Tag{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}, Spec: spec})
	case old.Spec != spec:
		return g.Writer.Update(ctx, images.Tags, &images.Tag{ObjectMeta: *old.ObjectMeta.DeepCopy(), Spec: spec}, "")
	}
	return nil
}

// isStale reports whether a write has failed because its view was old.
func isStale(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err)
}
