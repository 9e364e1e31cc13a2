package attachdetach

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// planNode writes status.volumesAttached. The field is for users and tools: agents read the attachments themselves.
func planNode(v fsm.View, key fsm.Key) (p controllers.Plan) {
	node := nodeNamed(v, key.Name)
	if node == nil {
		return p
	}
	var attached []corev1.AttachedVolume
	for o := range v.ByIndex(volumeutil.Attachments, kinds.ByNode, node.Name) {
		a := o.Value.(*storagev1.VolumeAttachment)
		if volume := a.Annotations[attachment.VolumeAnnotation]; volume != "" && a.Status.Attached && a.DeletionTimestamp == nil {
			attached = append(attached, corev1.AttachedVolume{Name: corev1.UniqueVolumeName(volume)})
		}
	}
	if !slices.Equal(attached, node.Status.VolumesAttached) {
		next := node.DeepCopy()
		next.Status.VolumesAttached = attached
		p.UpdateStatus(nodes, next)
	}
	return p
}

// nodeNamed returns the Node, or nil.
func nodeNamed(v fsm.View, name string) *corev1.Node {
	if o, ok := v.Get(fsm.Key{Resource: nodes, Name: name}); ok {
		return o.Value.(*corev1.Node)
	}
	return nil
}
