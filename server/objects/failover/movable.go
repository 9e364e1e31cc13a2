package failover

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// replicaOwners has the resources of Holt's controllers that replace a lost pod, by API version and kind. A Job would lose
// its work, and an operator does its own failover.
var replicaOwners = map[[2]string]string{
	{"apps/v1", "ReplicaSet"}:       "replicasets.apps",
	{"apps/v1", "StatefulSet"}:      "statefulsets.apps",
	{"v1", "ReplicationController"}: "replicationcontrollers",
}

// Replica reports whether one of Holt's own controllers would replace the pod.
func Replica(pod *corev1.Pod) bool {
	_, ok := controllerOf(pod)
	return ok
}

func controllerOf(pod *corev1.Pod) (fsm.Key, bool) {
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil {
		return fsm.Key{}, false
	}
	resource, ok := replicaOwners[[2]string{ref.APIVersion, ref.Kind}]
	return fsm.Key{Resource: resource, Namespace: pod.Namespace, Name: ref.Name}, ok
}

// Movable reports whether the pod is a replica whose replacement could run on another node than its own. It considers
// volumes, node selectors and node affinity. It ignores what changes by itself: room, taints and other pods.
// So a replicated volume counts even while its second copy is Stale or is about to be replaced.
func Movable(v fsm.View, pod *corev1.Pod) bool {
	owner, ok := controllerOf(pod)
	if !ok || templateNode(v, owner) == pod.Spec.NodeName {
		return false
	}
	volumes := claimedVolumes(v, pod)
	if slices.ContainsFunc(volumes, func(pv *corev1.PersistentVolume) bool { return hasOneCopy(v, pv) }) {
		return false
	}
	fits := func(node *corev1.Node) bool {
		for _, pv := range volumes {
			// The data of a hostPath volume is on one node, even if the volume has no node affinity that says so.
			implicitlyLocal := pv.Spec.HostPath != nil && pv.Spec.NodeAffinity == nil
			if implicitlyLocal || !volumeutil.Reachable(pv, node) {
				return false
			}
		}
		return nodeselector.MatchesPod(node, &pod.Spec)
	}
	for o := range v.List("nodes", "") {
		if o.Name != pod.Spec.NodeName && fits(o.Value.(*corev1.Node)) {
			return true
		}
	}
	return false
}

func hasOneCopy(v fsm.View, pv *corev1.PersistentVolume) bool {
	record := volumeutil.RecordOf(v, pv)
	return record != nil && record.Spec.Mirror == nil
}

// templateNode returns the node that the controller's template names, if any.
func templateNode(v fsm.View, controller fsm.Key) string {
	if o, ok := v.Get(controller); ok {
		switch c := o.Value.(type) {
		case *appsv1.ReplicaSet:
			return c.Spec.Template.Spec.NodeName
		case *appsv1.StatefulSet:
			return c.Spec.Template.Spec.NodeName
		case *corev1.ReplicationController:
			return c.Spec.Template.Spec.NodeName
		}
	}
	return ""
}

// claimedVolumes returns the volumes that a replacement would use too. It would get ephemeral volumes of its own.
func claimedVolumes(v fsm.View, pod *corev1.Pod) (volumes []*corev1.PersistentVolume) {
	for _, volume := range pod.Spec.Volumes {
		if volume.PersistentVolumeClaim == nil {
			continue
		}
		if claim := volumeutil.Claim(v, pod.Namespace, volume.PersistentVolumeClaim.ClaimName); claim != nil {
			if pv := volumeutil.Volume(v, claim.Spec.VolumeName); pv != nil {
				volumes = append(volumes, pv)
			}
		}
	}
	return volumes
}
