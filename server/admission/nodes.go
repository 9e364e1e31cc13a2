package admission

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/compat"
)

// TaintNewNodes returns the step that keeps pods off a new node until it is known to be ready. A controller would add the
// taint too, but the scheduler might see the node first. The step corresponds to Kubernetes' TaintNodesByCondition.
func TaintNewNodes() Step {
	taint := corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule}
	return func(_ context.Context, a *Attributes) error {
		node, ok := a.Object.(*corev1.Node)
		if !ok || a.Operation != Create || a.Subresource != "" {
			return nil
		}
		if !slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.MatchTaint(&taint) }) {
			node.Spec.Taints = append(node.Spec.Taints, taint)
		}
		return nil
	}
}

// AgentRelease is the step that keeps an agent that is too old from creating its Node. Such an agent's request to join looks like
// any other. An existing Node is left alone, because rejecting its updates would only hide the state of its running pods.
func AgentRelease(_ context.Context, a *Attributes) error {
	node, isNode := a.Object.(*corev1.Node)
	_, isAgent := a.User.NodeName()
	if !isNode || !isAgent || a.Operation != Create {
		return nil
	}
	if err := compat.CheckAgent(node); err != nil {
		return apierrors.NewForbidden(a.Kind.GroupResource(), node.Name, err)
	}
	return nil
}
