package attachdetach

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// unmountTimeout is how long a node that is not ready keeps a volume that no pod needs, as in Kubernetes.
	unmountTimeout = 6 * time.Minute
	// reportTimeout is how long an agent gets to list its volumes again, after it has replaced its deleted Node.
	reportTimeout = time.Minute
)

// volumePlan is the plan for one volume on all nodes.
type volumePlan struct {
	controllers.Plan
	view   fsm.View
	now    time.Time
	name   corev1.UniqueVolumeName
	unused unusedSince
}

func (p *volumePlan) reconcile() {
	users := usersOf(p.view, p.name)
	staying := slices.DeleteFunc(slices.Clone(users), user.leaving)
	present := byNode(users)
	needed := byNode(staying)
	holders := map[string]bool{} // the nodes that have an attachment in any state
	for o := range p.view.ByIndex(volumeutil.Attachments, kinds.ByCSIVolume, string(p.name)) {
		a := o.Value.(*storagev1.VolumeAttachment)
		node := a.Spec.NodeName
		holders[node] = true
		switch {
		case a.DeletionTimestamp != nil:
		case len(needed[node]) > 0:
			p.keep(a, needed[node])
		default:
			p.release(a, len(present[node]) > 0)
		}
	}

	var waiting []user
	for _, u := range staying {
		switch {
		case holders[u.node()]:
		case len(holders) > 0 && volumeutil.SingleNode(u.volume):
			waiting = append(waiting, u)
		default:
			holders[u.node()] = true
			p.attach(u)
		}
	}
	holding := slices.DeleteFunc(staying, func(u user) bool { return !holders[u.node()] })
	p.reportWaiting(waiting, holding)
}

func byNode(users []user) map[string][]user {
	groups := map[string][]user{}
	for _, u := range users {
		groups[u.node()] = append(groups[u.node()], u)
	}
	return groups
}

// attach creates the attachment for the user's node. If one with that name already exists, for example because it was
// restored from a backup of another cluster, attach adopts it.
func (p *volumePlan) attach(u user) {
	if a := volumeutil.Attachment(p.view, u.volume, u.node()); a != nil {
		p.annotate(a, attachment.VolumeAnnotation, string(p.name))
		return
	}
	p.Create(volumeutil.Attachments, &storagev1.VolumeAttachment{
		ObjectMeta: metav1.ObjectMeta{
			Name:        attachment.Name(u.volume.Spec.CSI, u.node()),
			Annotations: map[string]string{attachment.VolumeAnnotation: string(p.name)},
		},
		Spec: storagev1.VolumeAttachmentSpec{
			Attacher: u.volume.Spec.CSI.Driver,
			NodeName: u.node(),
			Source:   storagev1.VolumeAttachmentSource{PersistentVolumeName: new(u.volume.Name)},
		},
	})
}

// keep cancels a pending detach. If there is none, it reports the attachment's progress to the pods.
func (p *volumePlan) keep(a *storagev1.VolumeAttachment, users []user) {
	if a.Annotations[attachment.DetachingAnnotation] == "" {
		p.reportProgress(a, users)
		return
	}
	next := a.DeepCopy()
	delete(next.Annotations, attachment.DetachingAnnotation)
	p.Update(volumeutil.Attachments, next)
}

// release takes the next step toward detaching a volume that no pod needs. leaving is true if a pod that used the volume
// on that node still exists.
func (p *volumePlan) release(a *storagev1.VolumeAttachment, leaving bool) {
	reason := a.Annotations[attachment.DetachingAnnotation]
	if reason == "" {
		p.annotate(a, attachment.DetachingAnnotation, attachment.Unused)
		return
	}
	node := nodeNamed(p.view, a.Spec.NodeName)
	deadline := p.unused.of(a, p.now).Add(unmountTimeout)
	nodeWasRecreated := node != nil && a.CreationTimestamp.Before(&node.CreationTimestamp)
	switch {
	case !a.Status.Attached:
		p.Delete(volumeutil.Attachments, a.DeepCopy())
	case nodeWasRecreated && p.now.Before(node.CreationTimestamp.Add(reportTimeout)):
		p.At(node.CreationTimestamp.Add(reportTimeout))
	case node != nil && !slices.Contains(node.Status.VolumesInUse, p.name):
		p.Delete(volumeutil.Attachments, a.DeepCopy())
	case node != nil && slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService }):
		p.force(a, "the node is out of service")
	case node != nil && podrules.NodeReady(node):
		// Wait for the agent to report the unmount.
	case reason == attachment.Fenced && !leaving && (node == nil || fence.Lost(node)):
		p.force(a, "the node is unreachable and has already stopped the pod that used the volume")
	case p.now.Before(deadline):
		p.At(deadline)
	default:
		p.force(a, "the node is not ready and did not unmount the volume within 6 minutes")
	}
}

// force detaches a volume that may still be mounted.
func (p *volumePlan) force(a *storagev1.VolumeAttachment, why string) {
	p.Delete(volumeutil.Attachments, a.DeepCopy())
	p.reportForced(a, why)
}

func (p *volumePlan) annotate(a *storagev1.VolumeAttachment, key, value string) {
	next := a.DeepCopy()
	volumeutil.Annotate(next, key, value)
	p.Update(volumeutil.Attachments, next)
}
