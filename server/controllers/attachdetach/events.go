package attachdetach

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// attachTimeout is how long an attacher may stay silent before the pods get an Event, as in Kubernetes.
	attachTimeout = 2 * time.Minute
	// maxPodsPerEvent limits how many pods one Event lists by name.
	maxPodsPerEvent = 5
)

// reportProgress records the attacher's result as an Event on each pod that is waiting for the attachment.
func (p *volumePlan) reportProgress(a *storagev1.VolumeAttachment, users []user) {
	overdue := a.CreationTimestamp.Add(attachTimeout)
	for _, u := range users {
		switch {
		case a.Status.Attached:
			p.recordEvent(u, corev1.EventTypeNormal, "SuccessfulAttachVolume", "AttachVolume.Attach succeeded", "", "")
		case a.Status.AttachError != nil:
			p.warn(u, "AttachVolume.Attach failed", ": "+a.Status.AttachError.Message, "")
		case p.now.Before(overdue):
			p.At(overdue)
		default:
			p.warn(u, "AttachVolume.Attach failed", fmt.Sprintf(": timed out waiting for external-attacher of %s CSI driver to attach volume %s",
				a.Spec.Attacher, u.volume.Spec.CSI.VolumeHandle), problem.AttacherTimedOut)
		}
	}
}

// reportWaiting records an Event on each waiting pod that says which pods are using its volume on another node.
func (p *volumePlan) reportWaiting(waiting, holding []user) {
	byNamespace := map[string]string{}
	for _, u := range waiting {
		namespace := u.pod.Namespace
		if byNamespace[namespace] == "" {
			byNamespace[namespace] = usedBy(holding, namespace)
		}
		p.warn(u, "Waiting for detach", byNamespace[namespace], problem.VolumeAttachedElsewhere)
	}
}

// usedBy describes the users for a reader in the namespace. It does not name the pods of other namespaces.
func usedBy(users []user, namespace string) string {
	var names []string
	for _, u := range users {
		if u.pod.Namespace == namespace {
			names = append(names, u.pod.Name)
		}
	}
	var parts []string
	foreign := len(users) - len(names)
	if len(names) > maxPodsPerEvent {
		names = append(names[:maxPodsPerEvent], "...")
	}
	if len(names) > 0 {
		parts = append(parts, "pod(s) "+strings.Join(names, ", "))
	}
	if foreign > 0 {
		parts = append(parts, fmt.Sprintf("%d pod(s) in different namespaces", foreign))
	}
	if len(parts) == 0 {
		return "Volume is already exclusively attached to one node, waiting on detach before it can be attached to another node"
	}
	return "Volume is already used by " + strings.Join(parts, " and ")
}

func (p *volumePlan) warn(u user, what, detail string, cause problem.Reason) {
	p.recordEvent(u, corev1.EventTypeWarning, "FailedAttachVolume", what, detail, cause)
}

// recordEvent records an Event once. It skips pods that have started, which would otherwise get the Event again every
// time it expires.
func (p *volumePlan) recordEvent(u user, kind, reason, what, detail string, cause problem.Reason) {
	if u.pod.Status.Phase == corev1.PodPending {
		volumeevents.Tell(p.view, &p.Plan, name, volumeevents.Note{Resource: "pods", About: u.pod, Event: controllers.Event{
			Type: kind, Reason: reason, Message: fmt.Sprintf("%s for volume %q %s", what, u.volume.Name, detail), Problem: cause}})
	}
}

// reportForced records an Event on the PersistentVolume if the preceding change, a forced detach, succeeds.
func (p *volumePlan) reportForced(a *storagev1.VolumeAttachment, why string) {
	if pv := volumeutil.Volume(p.view, ptr.Deref(a.Spec.Source.PersistentVolumeName, "")); pv != nil {
		p.Report(volumeutil.Volumes, pv, corev1.EventTypeWarning, "ForcedDetach",
			fmt.Sprintf("Detaching the volume from node %s although it may still be mounted: %s", a.Spec.NodeName, why))
	}
}
