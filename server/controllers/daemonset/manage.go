package daemonset

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// minFailedPodAge is how old a failed pod must be before it is replaced.
const minFailedPodAge = 10 * time.Second

// manage plans the changes that leave a node with one pod, or with no pod.
func (s *planner) manage(node *nodeState) {
	switch {
	case !node.exists:
		for _, pod := range node.pods {
			if pod.Spec.NodeName == "" && pod.DeletionTimestamp == nil {
				s.deletePod(pod) // no other controller deletes an unbound pod
			}
		}
	case !node.mayKeepRunning:
		for _, pod := range node.pods {
			if pod.DeletionTimestamp == nil {
				s.deletePod(pod)
			}
		}
	case len(node.pods) == 0:
		if node.shouldRun {
			s.createPod(node)
		}
	default:
		s.deleteFinished(node)
		s.prune(node)
	}
}

// deleteFinished deletes the pods that have succeeded or failed. The next plan finds the node empty and replaces them.
func (s *planner) deleteFinished(node *nodeState) {
	for _, pod := range node.pods {
		if pod.DeletionTimestamp != nil || !podrules.HasEnded(pod) {
			continue
		}
		if pod.Status.Phase == corev1.PodSucceeded {
			s.plan.Record(resource, s.ds, corev1.EventTypeNormal, "SucceededDaemonPod",
				fmt.Sprintf("Found succeeded daemon pod %s/%s on node %s, will try to delete it", pod.Namespace, pod.Name, node.name))
		} else {
			if due := pod.CreationTimestamp.Add(minFailedPodAge); s.now.Before(due) {
				s.plan.At(due)
				continue
			}
			s.plan.Record(resource, s.ds, corev1.EventTypeWarning, "FailedDaemonPod",
				fmt.Sprintf("Found failed daemon pod %s/%s on node %s, will try to kill it", pod.Namespace, pod.Name, node.name))
		}
		s.deletePod(pod)
	}
}

// prune deletes a node's surplus pods. With maxSurge, an old pod stays as long as it is ready and the new pod is not yet
// available. Without maxSurge, only the oldest pod stays.
func (s *planner) prune(node *nodeState) {
	active := node.activePods()
	if s.maxSurge(1) == 0 {
		for _, pod := range active[min(1, len(active)):] {
			s.deletePod(pod)
		}
		return
	}
	if len(active) == 0 && node.shouldRun {
		s.createPod(node) // beside the terminating pod
	}
	if len(active) < 2 {
		return
	}
	var newer, older *corev1.Pod
	for _, pod := range active {
		switch updated := s.updated(pod); {
		case updated && newer == nil:
			newer = pod
		case !updated && older == nil:
			older = pod
		default:
			s.deletePod(pod)
		}
	}
	if newer != nil && older != nil && (!podutil.Ready(older) || s.available(newer)) {
		s.deletePod(older)
	}
}

func (s *planner) deletePod(pod *corev1.Pod) {
	s.plan.Delete("pods", pod)
	s.plan.Report(resource, s.ds, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: "+pod.Name)
}

func (s *planner) updated(pod *corev1.Pod) bool { return pod.Labels[hashLabel] == s.hash }

// available reports whether a pod has been ready for minReadySeconds. If the pod is ready but not for long enough, it
// also schedules a plan for the time at which the pod becomes available.
func (s *planner) available(pod *corev1.Pod) bool {
	if podutil.Available(pod, s.ds.Spec.MinReadySeconds, s.now) {
		return true
	}
	if availableAt, ready := podutil.AvailableAt(pod, s.ds.Spec.MinReadySeconds); ready {
		s.plan.At(availableAt)
	}
	return false
}
