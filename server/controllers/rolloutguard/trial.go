package rolloutguard

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

// maxQuoted bounds a message of a node or the scheduler that a verdict repeats.
const maxQuoted = 300

// trial is what the store says about a ReplicaSet that is being tried.
type trial struct {
	deployment *appsv1.Deployment
	set        *appsv1.ReplicaSet
	pod        member // its Pod is nil if it does not exist
	oldPods    []member
	// noRoom says why the new pod cannot be created or placed. roomIsComing is set while other pods are stopping.
	noRoom       string
	roomIsComing bool
}

// member is a pod with the addresses at which proxies reach it.
type member struct {
	*corev1.Pod
	addresses []netip.Addr
}

func (m member) isReady() bool { return m.Pod != nil && podutil.Ready(m.Pod) }

// readTrial returns the trial of a ReplicaSet, if it has one.
func readTrial(v fsm.View, key fsm.Key) (t trial, isTrying bool) {
	stored, exists := v.Get(key)
	if !exists || guard.StateOf(stored.Value.GetAnnotations()) != guard.Trying {
		return t, false
	}
	t.set = stored.Value.(*appsv1.ReplicaSet)
	owner := metav1.GetControllerOfNoCopy(t.set)
	if owner == nil {
		return t, false
	}
	stored, exists = v.Get(fsm.Key{Resource: deployments, Namespace: key.Namespace, Name: owner.Name})
	if !exists || stored.Value.GetUID() != owner.UID {
		return t, false
	}
	t.deployment = stored.Value.(*appsv1.Deployment)
	if t.isSuspended() {
		return t, true
	}
	for _, set := range owners.Controlled[*appsv1.ReplicaSet](v, t.deployment) {
		pods := owners.Pods(v, set)
		t.roomIsComing = t.roomIsComing || slices.ContainsFunc(pods, isStopping)
		for _, pod := range podmove.Replicas(pods) {
			m := member{pod, collector.Addresses(v, pod)}
			switch {
			case set.UID == t.set.UID && !t.pod.isReady():
				t.pod = m
			case !guard.StateOf(set.Annotations).IsUnproven():
				t.oldPods = append(t.oldPods, m)
			}
		}
	}
	t.noRoom = t.whyNoRoom(owners.Pods(v, t.set))
	return t, true
}

// isSuspended reports whether the ReplicaSet wants no pod, because the Deployment is scaled to 0 or has a later template.
func (t trial) isSuspended() bool { return *t.set.Spec.Replicas == 0 }

func (t trial) readyOldPods() []member {
	return slices.DeleteFunc(slices.Clone(t.oldPods), func(m member) bool { return !m.isReady() })
}

func (t trial) isMarked(annotation string) bool { return t.set.Annotations[annotation] != "" }

// isPastDeadline reports whether a wait has lasted for progressDeadlineSeconds.
func (t trial) isPastDeadline(waited time.Duration) bool {
	seconds := t.deployment.Spec.ProgressDeadlineSeconds
	return seconds != nil && waited >= time.Duration(*seconds)*time.Second
}

func isStopping(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp != nil && pod.Spec.NodeName != "" && !podrules.HasEnded(pod)
}

// whyNoRoom looks for a rejection by admission, such as a quota's, by the scheduler, or by a node. pods includes the failed ones.
func (t trial) whyNoRoom(pods []*corev1.Pod) string {
	if t.pod.Pod != nil && len(t.pod.Status.ContainerStatuses) > 0 {
		return ""
	}
	for _, c := range t.set.Status.Conditions {
		if c.Type == appsv1.ReplicaSetReplicaFailure && t.pod.Pod == nil {
			return plaintext.ShortLine(c.Message, maxQuoted)
		}
	}
	for _, pod := range pods {
		if podrules.WasRejected(pod) {
			return plaintext.ShortLine(pod.Status.Message, maxQuoted)
		}
		for _, c := range pod.Status.Conditions {
			isUnschedulable := c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable
			if isUnschedulable && pod.Spec.NodeName == "" && pod.Status.NominatedNodeName == "" {
				return plaintext.ShortLine(c.Message, maxQuoted)
			}
		}
	}
	return ""
}

// hasRealProbe reports whether a readiness probe tests more than an open port.
func (t trial) hasRealProbe() bool {
	return slices.ContainsFunc(t.set.Spec.Template.Spec.Containers, func(c corev1.Container) bool {
		return c.ReadinessProbe != nil && c.ReadinessProbe.TCPSocket == nil
	})
}

// movesPort reports whether the new version declares a port that no old pod has, which explains why those refuse connections.
func (t trial) movesPort() bool {
	var oldPorts []int32
	for _, pod := range t.oldPods {
		oldPorts = append(oldPorts, portsOf(&pod.Spec)...)
	}
	return slices.ContainsFunc(portsOf(&t.set.Spec.Template.Spec), func(port int32) bool { return !slices.Contains(oldPorts, port) })
}

func portsOf(spec *corev1.PodSpec) (ports []int32) {
	for _, container := range spec.Containers {
		for _, port := range container.Ports {
			ports = append(ports, port.ContainerPort)
		}
	}
	return ports
}

// howToAccept ends a rejection that may be about an intended change.
func (t trial) howToAccept() string {
	return fmt.Sprintf("; to accept the release anyway, run `kubectl annotate -n %s replicaset/%s %s=%s --overwrite`",
		t.set.Namespace, t.set.Name, guard.StateAnnotation, guard.Passed)
}
