package attachdetach

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// user is a scheduled pod that has not finished and uses a volume that must be attached.
type user struct {
	pod    *corev1.Pod
	volume *corev1.PersistentVolume
}

// usersOf returns the users of a volume, the oldest first.
func usersOf(v fsm.View, name corev1.UniqueVolumeName) (users []user) {
	for o := range v.ByIndex(volumeutil.Volumes, kinds.ByCSIVolume, string(name)) {
		pv := o.Value.(*corev1.PersistentVolume)
		if volumeutil.IsDiskImage(pv) {
			continue
		}
		claim := volumeutil.BoundClaim(v, pv)
		driver := volumeutil.Driver(v, pv.Spec.CSI.Driver)
		attachRequired := driver == nil || ptr.Deref(driver.Spec.AttachRequired, true)
		if claim == nil || !attachRequired {
			continue
		}
		for o := range v.ByIndex("pods", kinds.ByClaim, claim.Namespace+"/"+claim.Name) {
			if pod := o.Value.(*corev1.Pod); pod.Spec.NodeName != "" && !podrules.HasEnded(pod) && volumeutil.Uses(pod, claim) {
				users = append(users, user{pod, pv})
			}
		}
	}
	slices.SortStableFunc(users, func(a, b user) int { return a.pod.CreationTimestamp.Compare(b.pod.CreationTimestamp.Time) })
	return users
}

func (u user) node() string { return u.pod.Spec.NodeName }

// leaving reports whether the pod has given up the attachment. A fenced pod keeps it until the pod object is gone, so
// that this controller and package nodelifecycle do not write the attachment at the same time.
func (u user) leaving() bool {
	return podutil.Forced(u.pod) || podutil.Stopped(u.pod) && !fence.Fenced(u.pod)
}
