package admission

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// PushedImages is the step that keeps image tags from referring to missing blobs. Only servers may write the specs, because
// only they check the blobs. A manifest cannot be deleted while a tag or an index refers to it.
func PushedImages(_ context.Context, a *Attributes) error {
	switch {
	case a.Kind.GVK.Group != images.Group || a.Caller == nil:
		return nil
	case a.Operation == Delete:
		return manifestInUse(a)
	case !a.User.In(auth.ServersGroup) && !equality.Semantic.DeepEqual(imageSpec(a.Object), imageSpec(a.Old)):
		return a.Forbid(errors.New("its spec can only be changed by pushing an image; use holt push"))
	}
	return nil
}

func imageSpec(obj fsm.Value) any {
	switch obj := obj.(type) {
	case *images.Tag:
		return obj.Spec
	case *images.Manifest:
		return obj.Spec
	}
	return nil
}

func manifestInUse(a *Attributes) error {
	m, ok := a.Old.(*images.Manifest)
	if !ok {
		return nil
	}
	for _, resource := range []string{images.TagStore, images.ManifestStore} {
		for o := range a.View.ByIndex(resource, kinds.ByManifest, kinds.ManifestID(m.Namespace, m.Spec.Repository, m.Spec.Digest)) {
			return a.Forbid(fmt.Errorf("%s still refers to it; first run: kubectl delete %s %[1]s -n %[3]s", o.Name, resource, o.Namespace))
		}
	}
	return nil
}
