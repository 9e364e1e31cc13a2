package diagnosis

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// stoppedVolume reports a local volume whose pods were stopped because it was filling its node's disk. That node has no
// DiskPressure meanwhile, so this finding is also the only sign that its disk is short.
func (v visit) stoppedVolume(pv *corev1.PersistentVolume) {
	node := localvolume.NodeOf(pv)
	stop, isStopped := overflow.StopsOf(volumeutil.Node(v.View, node))[pv.Name]
	ref := pv.Spec.ClaimRef
	if !isStopped || ref == nil {
		return
	}
	claim := volumeutil.Claim(v.View, ref.Namespace, ref.Name)
	switch {
	case claim == nil || claim.UID != ref.UID:
		v.warn(stop.Cause(node, pv), "remove the volume with holt volume discard if you do not need it, or free up space on the node", "")
	case !stop.IsResumedBy(claim):
		next, command := stop.Advice(pv)
		v.fail("its pods are stopped, because it "+stop.Cause(node, pv), next, command)
	case len(v.chain) == 0: // it does not keep a pod from starting
		v.warn(stop.Cause(node, pv)+"; its pods were resumed, but the disk is still short of space",
			"delete files in the volume, free up space on the node, or move the volume with holt volume move", "")
	}
}
