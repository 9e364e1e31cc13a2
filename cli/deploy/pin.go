package deploy

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// pinImages adds the digest to each built or pushed image, in containers and in image volumes.
func (r *renderer) pinImages(ctx context.Context, objects []object) error {
	for _, u := range objects {
		for _, f := range imageFields(u) {
			if err := r.pinField(ctx, u, f); err != nil {
				return fmt.Errorf("%s: %w", apply.Name(u), err)
			}
		}
	}
	return nil
}

// pinField pins one image of an object. It also restricts the pods of a built image to the nodes that can run it.
func (r *renderer) pinField(ctx context.Context, u object, f imageField) (err error) {
	image, _ := f.parent[f.name].(string)
	// A build comes first, because the cluster still has the previous build under the same name.
	if b, isBuilt := r.builtAs(image); isBuilt {
		f.parent[f.name] = b.Pinned
		if b.Architecture == "" {
			return nil
		}
		r.say("Note: the nodes have different platforms, so %s runs only on %s.", apply.Name(u), b.Architecture)
		return unstructured.SetNestedField(apply.PodSpec(u), b.Architecture, "nodeSelector", corev1.LabelArchStable)
	}
	name, pushed := images.Parse(image)
	if pushed && name.Digest == "" {
		f.parent[f.name], err = r.pin(ctx, u, name)
	}
	return err
}

// pin returns the image's name with its digest. If the servers do not have the image, pin returns the name unchanged,
// because holt image import may have loaded it directly onto the nodes.
func (r *renderer) pin(ctx context.Context, u object, name images.Reference) (string, error) {
	err := push.ErrNotFound // a pod can pull only from its own namespace
	if name.Namespace == u.GetNamespace() {
		name.Digest, err = r.images.Pusher.Resolve(ctx, name)
	}
	if errors.Is(err, push.ErrNotFound) {
		r.say("Warning: %s has not been pushed to the namespace of %s. Run holt push SOURCE, unless the image was already imported on the nodes.", name, keyOf(u))
		err = nil
	}
	return name.String(), err
}
