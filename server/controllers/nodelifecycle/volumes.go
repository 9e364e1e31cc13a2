package nodelifecycle

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// releaseVolumes marks the VolumeAttachments of a fenced pod that must have stopped, so that they are detached without
// waiting for an unmount.
func releaseVolumes(v fsm.View, p *controllers.Plan, pod *corev1.Pod) {
	for _, pv := range volumeutil.CSIVolumes(v, pod) {
		if a := volumeutil.Attachment(v, pv, pod.Spec.NodeName); a != nil && a.Annotations[attachment.DetachingAnnotation] == "" {
			next := a.DeepCopy()
			volumeutil.Annotate(next, attachment.DetachingAnnotation, attachment.Fenced)
			p.Update(volumeutil.Attachments, next)
		}
	}
}
