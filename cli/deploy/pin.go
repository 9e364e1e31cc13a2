package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// pinImages adds the digest to each built or pushed image, in containers and in image volumes.
func (r *builder) pinImages(ctx context.Context, objects []object) error {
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
func (r *builder) pinField(ctx context.Context, u object, f imageField) (err error) {
	image, _ := f.parent[f.name].(string)
	// A build comes first, because the cluster still has the previous build under the same name.
	if b := r.buildUsedAs(image); b != nil {
		f.parent[f.name] = b.pinned
		return r.requirePlatform(u, b)
	}
	name, pushed := images.Parse(image)
	if pushed && name.Digest == "" {
		f.parent[f.name], err = r.pin(ctx, u, name)
	}
	return err
}

// buildUsedAs returns the build whose result an object refers to, with or without its digest, or nil.
func (r *builder) buildUsedAs(image string) *build {
	at := slices.IndexFunc(r.builds, func(b *build) bool { return b.pinned == image })
	if at < 0 {
		return r.buildProducing(image)
	}
	return r.builds[at]
}

func (r *builder) requirePlatform(u object, b *build) error {
	if !b.mixedPlatforms {
		return nil
	}
	r.say("Note: the nodes have different platforms, so %s runs only on %s.", apply.Name(u), b.platform)
	return unstructured.SetNestedField(podSpec(u), architecture(b.platform), "nodeSelector", corev1.LabelArchStable)
}

// pin returns the image's name with its digest. If the servers do not have the image, pin returns the name unchanged,
// because holt image import may have loaded it directly onto the nodes.
func (r *builder) pin(ctx context.Context, u object, name images.Reference) (string, error) {
	err := push.ErrNotFound // a pod can pull only from its own namespace
	if name.Namespace == u.GetNamespace() {
		name.Digest, err = r.pusher.Resolve(ctx, name)
	}
	if errors.Is(err, push.ErrNotFound) {
		r.say("Warning: %s has not been pushed to the namespace of %s. Run holt push SOURCE, unless the image was already imported on the nodes.", name, keyOf(u))
		err = nil
	}
	return name.String(), err
}
