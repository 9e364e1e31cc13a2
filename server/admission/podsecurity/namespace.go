package podsecurity

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/holt-project/holt/server/admission"
)

// Limits for checking the existing pods when a namespace's standard changes. They are the same as in Kubernetes.
const (
	maxPodsChecked = 3000
	maxCheckTime   = time.Second
)

// namespace validates the labels, and warns about existing pods that violate a newly enforced standard.
func (e *Evaluator) namespace(ctx context.Context, a *admission.Attributes, ns *corev1.Namespace) error {
	if a.Subresource != "" {
		return nil
	}
	next, errs := api.PolicyToEvaluate(ns.Labels, defaults())
	old, updated := a.Old.(*corev1.Namespace)
	var oldPolicy api.Policy
	var oldErrs field.ErrorList
	if updated {
		oldPolicy, oldErrs = api.PolicyToEvaluate(old.Labels, defaults())
	}
	if len(errs) > 0 && !reflect.DeepEqual(errs, oldErrs) { // labels that were already invalid may stay
		return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), ns.Name, errs)
	}
	relaxed := next.Enforce.Version == oldPolicy.Enforce.Version && api.CompareLevels(next.Enforce.Level, oldPolicy.Enforce.Level) <= 0
	if !updated || next.Enforce.Level == api.LevelPrivileged || relaxed {
		return nil
	}
	for _, text := range e.checkExistingPods(ctx, a, next.Enforce) {
		a.Warn(text)
	}
	return nil
}

// checkExistingPods returns a warning for each way in which the namespace's pods violate the standard.
func (e *Evaluator) checkExistingPods(ctx context.Context, a *admission.Attributes, standard api.LevelVersion) []string {
	ctx, cancel := context.WithTimeout(ctx, maxCheckTime)
	defer cancel()
	pods := podsInCheckOrder(a)
	total := len(pods)
	checked := 0
	violations := map[string]violation{}
	for _, pod := range pods[:min(total, maxPodsChecked)] {
		checked++
		if r := policy.AggregateCheckResults(e.checks.EvaluatePod(standard, &pod.ObjectMeta, &pod.Spec)); !r.Allowed {
			violations[r.ForbiddenReason()] = violations[r.ForbiddenReason()].add(pod.Name)
		}
		if ctx.Err() != nil {
			break
		}
	}
	var out []string
	for reason, v := range violations {
		out = append(out, v.text(reason))
	}
	slices.Sort(out)
	if len(out) > 0 {
		out = slices.Insert(out, 0, fmt.Sprintf("existing pods in namespace %q violate the new PodSecurity enforce level %q", a.Name, standard.String()))
	}
	if checked < total {
		out = slices.Insert(out, 0, fmt.Sprintf("new PodSecurity enforce level only checked against the first %d of %d existing pods", checked, total))
	}
	return out
}

// podsInCheckOrder returns the namespace's pods, with one pod of each controller ahead of its other replicas.
func podsInCheckOrder(a *admission.Attributes) []*corev1.Pod {
	var first, others []*corev1.Pod
	seen := map[types.UID]bool{}
	for o := range a.View.List("pods", a.Name) {
		pod, ok := o.Value.(*corev1.Pod)
		if !ok {
			continue
		}
		if ref := metav1.GetControllerOfNoCopy(pod); ref != nil {
			if seen[ref.UID] {
				others = append(others, pod)
				continue
			}
			seen[ref.UID] = true
		}
		first = append(first, pod)
	}
	return append(first, others...)
}

// violation counts the pods that violate a standard for the same reason.
type violation struct {
	pod   string // the first by name
	count int
}

func (v violation) add(pod string) violation {
	if v.count == 0 || cmp.Less(pod, v.pod) {
		v.pod = pod
	}
	v.count++
	return v
}

func (v violation) text(reason string) string {
	switch v.count {
	case 1:
		return fmt.Sprintf("%s: %s", v.pod, reason)
	case 2:
		return fmt.Sprintf("%s (and 1 other pod): %s", v.pod, reason)
	}
	return fmt.Sprintf("%s (and %d other pods): %s", v.pod, v.count-1, reason)
}
