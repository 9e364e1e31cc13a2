package amend

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/objects/writepath"
)

// keepPods makes the restored pods match what the nodes are running. An agent kills a pod at once if it vanishes from the
// API, and starts one that reappears, even if its successor is still running on another node. The controllers and the garbage
// collector then stop the surplus pods in the usual way.
func (a *amendment) keepPods(now time.Time) error {
	if a.present.sameCluster {
		a.leaveOutReplacedPods()
	}
	lostKinds := a.lostKinds()
	for key, running := range a.present.pods {
		namespace := a.backup.namespaces[key.Namespace]
		if namespace != nil && !a.namespaceLivesOn(key.Namespace) {
			continue // the pod would get the Secrets of another namespace with the same name
		}
		old := a.backup.pods[key]
		owner := metav1.GetControllerOfNoCopy(running)
		switch {
		case old != nil && (owner == nil || metav1.GetControllerOfNoCopy(old) == nil):
			a.advanceBarePod(old, running)
		case old != nil && !a.present.sameCluster:
		case namespace != nil && owner != nil && !lostKinds[ownerKind(owner)] && a.canContinue(running):
			a.keepPod(key, running.DeepCopy())
		default:
			if err := a.stopPod(key, running, now); err != nil {
				return err
			}
		}
	}
	return nil
}

// leaveOutReplacedPods removes the pods of the backup that have a controller and have been deleted since. A finished pod
// stays for a Job that is gone now, because the backup's Job may not have counted it yet.
func (a *amendment) leaveOutReplacedPods() {
	for key, pod := range a.backup.pods {
		owner := metav1.GetControllerOfNoCopy(pod)
		if owner == nil || a.present.hasSame(key, pod) {
			continue
		}
		job := a.present.jobs[fsm.Key{Resource: jobs, Namespace: key.Namespace, Name: owner.Name}]
		awaitsCount := owner.Kind == "Job" && podrules.HasEnded(pod) && (job == nil || job.UID != owner.UID)
		if !awaitsCount {
			delete(a.backup.pods, key)
			delete(a.backup.all, key)
		}
	}
}

// advanceBarePod gives a pod of the backup the progress that it has made since. No controller would create such a pod again,
// so it also takes its name back from a later pod, and returns even if it is being deleted now.
func (a *amendment) advanceBarePod(old, running *corev1.Pod) {
	if old.UID != running.UID || terminating(running) || !a.canContinue(running) {
		return
	}
	old.Spec.NodeName = running.Spec.NodeName
	old.Spec.SchedulingGates = slices.Clone(running.Spec.SchedulingGates)
	old.Status = *running.Status.DeepCopy()
	a.keepNode(old.Spec.NodeName)
}

// stopPod keeps a present pod as a Terminating one, unless it has nothing to stop.
func (a *amendment) stopPod(key fsm.Key, running *corev1.Pod, now time.Time) error {
	pod := running.DeepCopy()
	pod.Finalizers = nil // their controllers may be gone, and a pod that the restore stops must not count against its Job
	deletion, err := writepath.BeforeDelete(registry().ByStore(pods), pod, &metav1.DeleteOptions{}, now)
	if err != nil {
		return err
	}
	if deletion.Remove {
		delete(a.backup.pods, key)
		delete(a.backup.all, key)
		return nil
	}
	a.keepPod(key, deletion.Object.(*corev1.Pod))
	return nil
}

func (a *amendment) keepPod(key fsm.Key, pod *corev1.Pod) {
	a.backup.add(key, pod)
	a.keepNode(pod.Spec.NodeName)
}

// canContinue reports whether the restored state gives a present pod the volumes and devices that it is using.
func (a *amendment) canContinue(pod *corev1.Pod) bool {
	if pod.Spec.NodeName == "" || podrules.HasEnded(pod) {
		return true
	}
	old := a.backup.pods[fsm.Key{Resource: pods, Namespace: pod.Namespace, Name: pod.Name}]
	hadDevices := old != nil && old.UID == pod.UID && old.Spec.NodeName != ""
	if len(pod.Spec.ResourceClaims) > 0 && !hadDevices {
		return false
	}
	return !slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
		name, _ := volumeutil.ClaimOf(pod, &volume)
		return name != "" && a.losesVolume(claimKey(pod.Namespace, name), pod.Spec.NodeName)
	})
}

// losesVolume reports whether a restored claim no longer leads to the data that it has on a node now.
func (a *amendment) losesVolume(key fsm.Key, node string) bool {
	now := a.present.claims[key]
	restored := a.backup.claims[key]
	if now == nil {
		return false // the pod is still waiting for its claim
	}
	if restored == nil || restored.UID != now.UID || restored.Spec.VolumeName != now.Spec.VolumeName {
		return true
	}
	volume := a.backup.volume(restored.Spec.VolumeName)
	if volume.Record != nil && volume.Record.Spec.Mirror != nil {
		return volume.Record.Spec.Mirror.Primary != node
	}
	expected := inUse(a.backup.recorded(volume.Name))
	return len(expected) > 0 && !holds(expected, node)
}

// lostKinds returns the custom kinds whose CRDs the restore removes. The garbage collector never deletes their dependents.
func (a *amendment) lostKinds() map[schema.GroupKind]bool {
	lost := map[schema.GroupKind]bool{}
	for key, value := range a.present.all {
		if crd, ok := value.(*apiextensionsv1.CustomResourceDefinition); ok && !a.crds[key.Name] {
			lost[schema.GroupKind{Group: crd.Spec.Group, Kind: crd.Spec.Names.Kind}] = true
		}
	}
	return lost
}

func ownerKind(owner *metav1.OwnerReference) schema.GroupKind {
	return schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).GroupKind()
}

// keepNode keeps a Node that has joined since the backup, because the pods of a missing Node are deleted without a grace
// period. If the restored state has no room for the node's subnet, its agent has to register again instead.
func (a *amendment) keepNode(name string) {
	node := a.present.nodes[name]
	if node == nil || a.backup.nodes[name] != nil || !a.present.sameCluster {
		return
	}
	if !maps.Equal(a.backup.podRanges, a.present.podRanges) {
		return
	}
	for _, other := range a.backup.nodes {
		if subnetsOverlap(node, other) {
			return
		}
	}
	a.backup.add(fsm.Key{Resource: nodes, Name: name}, node.DeepCopy())
}

func subnetsOverlap(a, b *corev1.Node) bool {
	for _, ofA := range a.Spec.PodCIDRs {
		for _, ofB := range b.Spec.PodCIDRs {
			x, _ := netip.ParsePrefix(ofA) // an invalid prefix overlaps nothing
			y, _ := netip.ParsePrefix(ofB)
			if x.Overlaps(y) {
				return true
			}
		}
	}
	return false
}
