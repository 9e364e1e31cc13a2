package admission

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// ClaimPlacement returns the step that guards the two annotations of an unbound PersistentVolumeClaim that decide about disk
// space. The selected node gets the disk image even if it is cordoned or tainted and no pod needs the volume, and a claim that
// is marked for an import is exempt from its namespace's shares. Only schedulers and users who may import or adopt a volume
// can set them freely. Other users can restore a backup within the shares, on a node that any pod could run on.
//
// The step drops other values with a warning instead of rejecting the write, because exported manifests often contain them.
func ClaimPlacement(authz auth.Rules) Step {
	return func(ctx context.Context, a *Attributes) error {
		c, ok := a.Object.(*corev1.PersistentVolumeClaim)
		if !ok || c.Spec.VolumeName != "" {
			return nil
		}
		class := volumeutil.Class(a.View, volumeutil.ClassName(c))
		if class != nil && class.Provisioner != copies.Driver { // a missing class may become one of Holt's
			return nil
		}
		var stored map[string]string
		if a.Old != nil {
			stored = a.Old.GetAnnotations()
		}
		node := c.Annotations[selectednode.Annotation]
		isRestore := volumebackup.IsRestoring(c)
		for _, key := range []string{selectednode.Annotation, transfer.IncompleteAnnotation} {
			value := c.Annotations[key]
			if value == "" || value == stored[key] || mayPlace(ctx, authz, a, node) {
				continue
			}
			if isRestore && key == transfer.IncompleteAnnotation {
				c.Annotations[key] = transfer.WithinShares // without a mark, the pods would start on an empty volume
				continue
			}
			if isRestore && volumeutil.AcceptsAnyPod(volumeutil.Node(a.View, node)) {
				continue
			}
			delete(c.Annotations, key)
			if stored[key] != "" {
				c.Annotations[key] = stored[key]
			}
			a.Warn(fmt.Sprintf("the annotation %s is ignored, because you may not choose the node of a volume directly; "+
				"give the volume's pod a nodeSelector instead", key))
		}
		return nil
	}
}

// mayPlace reports whether the writer may place a volume on the node.
func mayPlace(ctx context.Context, authz auth.Rules, a *Attributes, node string) bool {
	if a.Caller == nil {
		// The scheduler updates claims. The controllers that create them copy the annotations from a user's template.
		return a.Operation == Update
	}
	may := rights.Of(ctx, authz, a.User)
	mayImport := may("update", fsm.Key{Resource: "nodes/proxy", Name: node})
	maySchedule := may("create", fsm.Key{Resource: "pods/binding", Namespace: a.Namespace})
	mayAdopt := may("create", fsm.Key{Resource: volumeutil.Volumes})
	return mayImport || maySchedule || mayAdopt
}
