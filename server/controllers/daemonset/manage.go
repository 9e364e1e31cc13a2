package daemonset

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// patience is how old a failed pod must be before it is replaced.
const patience = 10 * time.Second

// manage plans the changes that leave a node with one pod, or with no pod.
func (s *set) manage(at *place) {
	switch {
	case !at.exists:
		for _, pod := range at.pods {
			if pod.Spec.NodeName == "" && pod.DeletionTimestamp == nil {
				s.delete(pod) // no other controller deletes an unbound pod
			}
		}
	case !at.tolerated:
		for _, pod := range at.pods {
			if pod.DeletionTimestamp == nil {
				s.delete(pod)
			}
		}
	case len(at.pods) == 0:
		if at.wanted {
			s.make(at)
		}
	default:
		s.replaceEnded(at)
		s.prune(at)
	}
}

// replaceEnded deletes the pods that have ended; the next plan finds the node empty.
func (s *set) replaceEnded(at *place) {
	for _, pod := range at.pods {
		if pod.DeletionTimestamp != nil || !podrules.HasEnded(pod) {
			continue
		}
		if pod.Status.Phase == corev1.PodSucceeded {
			s.plan.Record(resource, s.ds, corev1.EventTypeNormal, "SucceededDaemonPod",
				fmt.Sprintf("Found succeeded daemon pod %s/%s on node %s, will try to delete it", pod.Namespace, pod.Name, at.name))
		} else {
			if due := pod.CreationTimestamp.Add(patience); s.now.Before(due) {
				s.plan.At(due)
				continue
			}
			s.plan.Record(resource, s.ds, corev1.EventTypeWarning, "FailedDaemonPod",
				fmt.Sprintf("Found failed daemon pod %s/%s on node %s, will try to kill it", pod.Namespace, pod.Name, at.name))
		}
		s.delete(pod)
	}
}

// prune deletes a node's surplus pods. With surge, an old pod stays as long as it serves and the new pod does not. Without
// surge, the oldest pod stays.
func (s *set) prune(at *place) {
	kept := at.kept()
	if s.surgeOf(1) == 0 {
		for _, pod := range kept[min(1, len(kept)):] {
			s.delete(pod)
		}
		return
	}
	if len(kept) == 0 && at.wanted {
		s.make(at) // beside the terminating pod
	}
	if len(kept) < 2 {
		return
	}
	var newer, older *corev1.Pod
	for _, pod := range kept {
		switch updated := s.updated(pod); {
		case updated && newer == nil:
			newer = pod
		case !updated && older == nil:
			older = pod
		default:
			s.delete(pod)
		}
	}
	if newer != nil && older != nil && (!podutil.Ready(older) || s.available(newer)) {
		s.delete(older)
	}
}

func (s *set) delete(pod *corev1.Pod) {
	s.plan.Delete("pods", pod)
	s.plan.Report(resource, s.ds, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: "+pod.Name)
}

func (s *set) updated(pod *corev1.Pod) bool { return pod.Labels[hashLabel] == s.hash }

// available asks for another plan when a pod that is ready has not been so for long enough.
func (s *set) available(pod *corev1.Pod) bool {
	if podutil.Available(pod, s.ds.Spec.MinReadySeconds, s.now) {
		return true
	}
	if at, ready := podutil.AvailableAt(pod, s.ds.Spec.MinReadySeconds); ready {
		s.plan.At(at)
	}
	return false
}
