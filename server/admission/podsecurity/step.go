package podsecurity

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/server/admission"
)

// Evaluator holds the checks of all standards in all their versions.
type Evaluator struct {
	checks policy.Evaluator
}

// New makes an evaluator. It fails if the library's checks contradict each other.
func New() (*Evaluator, error) {
	checks, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		return nil, fmt.Errorf("prepare the pod security standards: %w", err)
	}
	return &Evaluator{checks}, nil
}

// Step is the admission step. It looks at what is valid, and changes nothing.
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

// unseen are the parts of a pod that cannot change what its containers may do.
var unseen = map[string]bool{"exec": true, "attach": true, "binding": true, "eviction": true, "log": true, "portforward": true,
	"proxy": true, "status": true}

func (e *Evaluator) pod(a *admission.Attributes, pod *corev1.Pod) error {
	old, updated := a.Old.(*corev1.Pod)
	if unseen[a.Subresource] || updated && !significant(pod, old) {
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

// policyOf is what the labels of the attempt's namespace ask for. Of labels that cannot be read the strictest is assumed
// for what is enforced.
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

// verdicts are those on one object, each made once.
type verdicts struct {
	checks  policy.Evaluator
	attempt *admission.Attributes
	policy  api.Policy
	made    map[api.LevelVersion]policy.AggregateCheckResult
}

func (e *Evaluator) evaluate(a *admission.Attributes, p api.Policy) verdicts {
	return verdicts{e.checks, a, p, map[api.LevelVersion]policy.AggregateCheckResult{}}
}

func (v verdicts) of(level api.LevelVersion, meta *metav1.ObjectMeta, spec *corev1.PodSpec) policy.AggregateCheckResult {
	r, ok := v.made[level]
	if !ok {
		r = policy.AggregateCheckResults(v.checks.EvaluatePod(level, meta, spec))
		v.made[level] = r
	}
	return r
}

// warn tells the client what is not up to the standard that the namespace wants warnings of.
func (v verdicts) warn(meta *metav1.ObjectMeta, spec *corev1.PodSpec) {
	if r := v.of(v.policy.Warn, meta, spec); !r.Allowed {
		v.attempt.Warn(fmt.Sprintf("would violate PodSecurity %q: %s", v.policy.Warn.String(), r.ForbiddenDetail()))
	}
}

// significant reports whether an update changes what the standards are about: of a pod that is there already, only images
// and ephemeral containers can change.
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
		if image, there := images[c.Name]; !there || image != c.Image {
			return true
		}
	}
	return false
}
