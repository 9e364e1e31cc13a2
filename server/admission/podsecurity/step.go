package podsecurity

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/admission"
)

// Evaluator holds the checks of all standards in all their versions.
type Evaluator struct {
	checks policy.Evaluator
}

// New returns an evaluator. It fails if the library's checks contradict each other.
func New() (*Evaluator, error) {
	checks, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		return nil, fmt.Errorf("prepare the pod security standards: %w", err)
	}
	return &Evaluator{checks}, nil
}

// Step is the admission step. It runs after validation, and does not change the object.
func (e *Evaluator) Step(ctx context.Context, a *admission.Attributes) error {
	if a.Object == nil {
		return nil
	}
	switch obj := a.Object.(type) {
	case *corev1.Namespace:
		return e.namespace(ctx, a, obj)
	case *corev1.Pod:
		return e.pod(a, obj)
	}
	if meta, spec := template(a.Object); spec != nil && a.Subresource == "" {
		e.evaluate(a, policyOf(a)).warn(meta, spec)
	}
	return nil
}

// ignoredSubresources are the subresources of a pod that cannot change what its containers may do.
var ignoredSubresources = map[string]bool{"exec": true, "attach": true, "binding": true, "eviction": true, "log": true, "portforward": true,
	"proxy": true, "status": true}

func (e *Evaluator) pod(a *admission.Attributes, pod *corev1.Pod) error {
	old, updated := a.Old.(*corev1.Pod)
	if ignoredSubresources[a.Subresource] {
		return nil
	}
	if updated && !significant(pod, old) {
		return nil
	}
	p := policyOf(a)
	if p.FullyPrivileged() {
		return nil
	}
	v := e.evaluate(a, p)
	if r := v.of(p.Enforce, &pod.ObjectMeta, &pod.Spec); !r.Allowed {
		return a.Forbid(fmt.Errorf("%s %q: %s", problem.TextPodSecurity, p.Enforce.String(), r.ForbiddenDetail()))
	}
	v.warn(&pod.ObjectMeta, &pod.Spec)
	return nil
}

// policyOf returns the policy that the labels of the attempt's namespace select. If the enforce labels are invalid, the
// strictest level is enforced.
func policyOf(a *admission.Attributes) api.Policy {
	o, ok := a.View.Get(fsm.Key{Resource: "namespaces", Name: a.Namespace})
	if !ok {
		return defaults()
	}
	p, _ := api.PolicyToEvaluate(o.Value.GetLabels(), defaults())
	return p
}

func defaults() api.Policy {
	privileged := api.LevelVersion{Level: api.LevelPrivileged, Version: api.LatestVersion()}
	return api.Policy{Enforce: privileged, Audit: privileged, Warn: privileged}
}

// verdicts caches the results for one object, so that each level is evaluated only once.
type verdicts struct {
	checks  policy.Evaluator
	attempt *admission.Attributes
	policy  api.Policy
	results map[api.LevelVersion]policy.AggregateCheckResult
}

func (e *Evaluator) evaluate(a *admission.Attributes, p api.Policy) verdicts {
	return verdicts{e.checks, a, p, map[api.LevelVersion]policy.AggregateCheckResult{}}
}

func (v verdicts) of(level api.LevelVersion, meta *metav1.ObjectMeta, spec *corev1.PodSpec) policy.AggregateCheckResult {
	r, ok := v.results[level]
	if !ok {
		r = policy.AggregateCheckResults(v.checks.EvaluatePod(level, meta, spec))
		v.results[level] = r
	}
	return r
}

// warn sends the client a warning if the pod violates the namespace's warn level.
func (v verdicts) warn(meta *metav1.ObjectMeta, spec *corev1.PodSpec) {
	if r := v.of(v.policy.Warn, meta, spec); !r.Allowed {
		v.attempt.Warn(fmt.Sprintf("would violate PodSecurity %q: %s", v.policy.Warn.String(), r.ForbiddenDetail()))
	}
}

// significant reports whether an update changes anything that the standards cover. In an existing pod, only images and
// ephemeral containers can change.
func significant(pod, old *corev1.Pod) bool {
	if len(pod.Spec.Containers) != len(old.Spec.Containers) || len(pod.Spec.InitContainers) != len(old.Spec.InitContainers) {
		return true
	}
	for i, c := range pod.Spec.Containers {
		if c.Image != old.Spec.Containers[i].Image {
			return true
		}
	}
	for i, c := range pod.Spec.InitContainers {
		if c.Image != old.Spec.InitContainers[i].Image {
			return true
		}
	}
	images := map[string]string{}
	for _, c := range old.Spec.EphemeralContainers {
		images[c.Name] = c.Image
	}
	for _, c := range pod.Spec.EphemeralContainers {
		if image, existed := images[c.Name]; !existed || image != c.Image {
			return true
		}
	}
	return false
}
