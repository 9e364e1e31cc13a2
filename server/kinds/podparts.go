package kinds

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// takeEphemeral adds containers to a running pod ("ephemeralcontainers"). Existing ephemeral containers cannot change.
func takeEphemeral(p, body *corev1.Pod) field.ErrorList {
	path := field.NewPath("spec", "ephemeralContainers")
	before := p.DeepCopy()
	p.Spec.EphemeralContainers = body.Spec.EphemeralContainers
	podrules.DefaultPod(&p.Spec)
	var errs field.ErrorList
	for i := range before.Spec.EphemeralContainers {
		old := &before.Spec.EphemeralContainers[i]
		at := slices.IndexFunc(p.Spec.EphemeralContainers, func(e corev1.EphemeralContainer) bool { return e.Name == old.Name })
		switch {
		case at < 0:
			errs = append(errs, field.Forbidden(path, fmt.Sprintf("existing ephemeral containers %q may not be removed", old.Name)))
		case !equality.Semantic.DeepEqual(&p.Spec.EphemeralContainers[at], old):
			errs = append(errs, field.Forbidden(path, fmt.Sprintf("existing ephemeral containers %q may not be changed", old.Name)))
		}
	}
	return append(errs, respecified(p, before)...)
}

// takeResize changes how much CPU and memory a pod and its containers may use ("resize"), and nothing else.
func takeResize(p, body *corev1.Pod) field.ErrorList {
	before := p.DeepCopy()
	var errs field.ErrorList
	resize := func(list, from []corev1.Container, path *field.Path) {
		if len(list) != len(from) {
			errs = append(errs, field.Forbidden(path, "pod resize may not add or remove containers"))
			return
		}
		for i := range list {
			errs = append(errs, resized(&list[i].Resources, &from[i].Resources, path.Index(i).Child("resources"))...)
			list[i].ResizePolicy = from[i].ResizePolicy
		}
	}
	resize(p.Spec.Containers, body.Spec.Containers, field.NewPath("spec", "containers"))
	resize(p.Spec.InitContainers, body.Spec.InitContainers, field.NewPath("spec", "initContainers"))
	if want := body.Spec.Resources; want != nil { // an old client omits the field, which then stays
		if p.Spec.Resources == nil {
			p.Spec.Resources = &corev1.ResourceRequirements{}
		}
		errs = append(errs, resized(p.Spec.Resources, want, field.NewPath("spec", "resources"))...)
	}
	podrules.DefaultPod(&p.Spec)
	if now, class := podrules.ComputeQOS(&p.Spec), podrules.ComputeQOS(&before.Spec); now != class {
		errs = append(errs, field.Invalid(field.NewPath("spec"), now, "Pod QOS Class may not change as a result of resizing"))
	}
	return append(errs, respecified(p, before)...)
}

func resized(have, want *corev1.ResourceRequirements, path *field.Path) field.ErrorList {
	errs := append(kept(have.Requests, want.Requests, "requests", path), kept(have.Limits, want.Limits, "limits", path)...)
	have.Requests, have.Limits = want.Requests, want.Limits
	return errs
}

// kept refuses to remove a resource, or to add or change any resource except CPU and memory.
func kept(now, want corev1.ResourceList, what string, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for name, amount := range now {
		next, there := want[name]
		switch {
		case !there:
			errs = append(errs, field.Forbidden(path.Child(what), fmt.Sprintf("resource %s cannot be removed", what)))
		case name != corev1.ResourceCPU && name != corev1.ResourceMemory && next.Cmp(amount) != 0:
			errs = append(errs, field.Forbidden(path.Child(what), "only cpu and memory resources are mutable"))
		}
	}
	for name := range want {
		if _, there := now[name]; !there && name != corev1.ResourceCPU && name != corev1.ResourceMemory {
			errs = append(errs, field.Forbidden(path.Child(what), "only cpu and memory resources are mutable"))
		}
	}
	return errs
}

// respecified checks the changed specification, and counts it.
func respecified(p, before *corev1.Pod) field.ErrorList {
	if !equality.Semantic.DeepEqual(&p.Spec, &before.Spec) {
		p.Generation++
	}
	return podspec.Validate(&p.Spec, field.NewPath("spec"))
}

// restarts tells whether a container that has ended with a code may run again, by its own rules and policy or the
// pod's. A rule of one container may restart them all.
func restarts(spec *corev1.PodSpec, name string, code int32) bool {
	policy := spec.RestartPolicy
	for i := range spec.Containers {
		c := &spec.Containers[i]
		for _, rule := range c.RestartPolicyRules {
			if rule.Action == corev1.ContainerRestartRuleActionRestartAllContainers {
				return true
			}
			if on := rule.ExitCodes; c.Name == name && on != nil &&
				slices.Contains(on.Values, code) == (on.Operator == corev1.ContainerRestartRuleOnExitCodesOpIn) {
				return true
			}
		}
		if c.Name == name && c.RestartPolicy != nil {
			policy = corev1.RestartPolicy(*c.RestartPolicy)
		}
	}
	return policy == corev1.RestartPolicyAlways || policy == corev1.RestartPolicyOnFailure && code != 0
}
