package disruption

import (
	"fmt"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

// desiredCounts returns how many pods are expected, and how many of them must be healthy.
func (k *budgetPlanner) desiredCounts(all []*corev1.Pod) (expected, healthy int32, err error) {
	spec := &k.budget.Spec
	switch {
	case spec.MaxUnavailable != nil:
		expected, err = k.expected(all)
		if err != nil {
			return 0, 0, err
		}
		n, err := intstr.GetScaledValueFromIntOrPercent(spec.MaxUnavailable, int(expected), true)
		if err != nil {
			return 0, 0, err
		}
		return expected, max(0, expected-int32(n)), nil
	case spec.MinAvailable == nil:
		return 0, 0, nil
	case spec.MinAvailable.Type == intstr.Int:
		slots := sets.New[types.UID]()
		for _, pod := range all {
			slots.Insert(podmove.SlotID(pod))
		}
		return int32(slots.Len()), spec.MinAvailable.IntVal, nil
	}
	expected, err = k.expected(all)
	if err != nil {
		return 0, 0, err
	}
	n, err := intstr.GetScaledValueFromIntOrPercent(spec.MinAvailable, int(expected), true)
	if err != nil {
		return 0, 0, err
	}
	return expected, int32(n), nil
}

// expected adds up the scales of the pods' controllers. Pods without a controller are not counted, and cause a warning.
// Finished replicas are not expected, because they would use up the budget for good.
func (k *budgetPlanner) expected(all []*corev1.Pod) (int32, error) {
	sizes := map[types.UID]int32{}
	finished := map[types.UID]int32{}
	hasUnmanagedPods := false
	for _, pod := range all {
		if metav1.GetControllerOfNoCopy(pod) == nil {
			hasUnmanagedPods = true
			continue
		}
		uid, size, err := k.scaleOf(pod)
		if err != nil {
			return 0, err
		}
		sizes[uid] = size
		if rs := owners.ReplicaSetOf(k.view, pod); rs != nil {
			finished[rs.UID] = composepod.FinishedCount(rs)
		}
	}
	if hasUnmanagedPods {
		k.plan.Record("poddisruptionbudgets.policy", k.budget, corev1.EventTypeWarning, "UnmanagedPods", fmt.Sprintf(
			"Pods selected by this PodDisruptionBudget (selector: %v) were found to be unmanaged. As a result, the status of "+
				"the PDB cannot be calculated correctly, which may result in undefined behavior. To account for these pods "+
				"please set \".spec.minAvailable\" field of the PDB to an integer value.", k.budget.Spec.Selector))
	}
	var sum int32
	for _, n := range sizes {
		sum += n
	}
	for _, n := range finished {
		sum -= n
	}
	return max(0, sum), nil
}

// scaleOf returns the UID and the desired replicas of the pod's controller, or of the Deployment that controls it in
// turn.
func (k *budgetPlanner) scaleOf(pod *corev1.Pod) (types.UID, int32, error) {
	owner, kind := k.controllerOf(pod)
	if owner == nil {
		return "", 0, fmt.Errorf("found no controllers for pod %q", pod.Name)
	}
	if parent := metav1.GetControllerOfNoCopy(owner); parent != nil && parent.Kind == "Deployment" {
		owner, kind = k.controllerOf(owner)
		if owner == nil {
			return "", 0, fmt.Errorf("found no controllers for pod %q", pod.Name)
		}
	}
	scale, ok := kind.Subresources["scale"]
	if !ok {
		return "", 0, fmt.Errorf("%s does not implement the scale subresource", kind.GroupResource())
	}
	body, err := scale.Get(owner)
	if err != nil {
		return "", 0, err
	}
	return owner.GetUID(), body.(*autoscalingv1.Scale).Spec.Replicas, nil
}

// controllerOf returns the object that controls obj and its kind, or nil.
func (k *budgetPlanner) controllerOf(obj fsm.Value) (fsm.Value, *kinds.Kind) {
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil {
		return nil, nil
	}
	kind := k.kinds.ByKind(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
	if kind == nil {
		return nil, nil
	}
	o, ok := k.view.Get(kind.Key(obj.GetNamespace(), ref.Name))
	if !ok || o.Value.GetUID() != ref.UID {
		return nil, nil
	}
	return o.Value, kind
}
