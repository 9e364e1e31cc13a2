package admission

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
)

// PodResize rejects a resize that would not fit on the pod's node even if that node were empty. Autoscalers recognize the error
// by its cause, NodeCapacity.
func PodResize(_ context.Context, a *Attributes) error {
	pod, ok := a.Object.(*corev1.Pod)
	old, updated := a.Old.(*corev1.Pod)
	if !ok || !updated || a.Subresource != "resize" || pod.Spec.NodeName == "" || pod.Generation == old.Generation {
		return nil
	}
	node, found := find[*corev1.Node](a, fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	if !found {
		return a.Forbid(fmt.Errorf("node %q not found", pod.Spec.NodeName))
	}
	requests := podrules.Requests(pod)
	var short []string
	allocatable := node.Status.Allocatable
	if requests.Cpu().Cmp(*allocatable.Cpu()) > 0 {
		short = append(short, fmt.Sprintf("cpu, requested: %d, allocatable: %d", requests.Cpu().MilliValue(), allocatable.Cpu().MilliValue()))
	}
	if requests.Memory().Cmp(*allocatable.Memory()) > 0 {
		short = append(short, fmt.Sprintf("memory, requested: %d, allocatable: %d", requests.Memory().Value(), allocatable.Memory().Value()))
	}
	if len(short) == 0 {
		return nil
	}
	reason := fmt.Errorf("node didn't have enough allocatable resources: %s", strings.Join(short, "; "))
	err := apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, reason)
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: "NodeCapacity"}}
	return err
}
