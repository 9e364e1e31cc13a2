package kinds

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// specSubresource returns a subresource that changes part of a pod's spec.
func specSubresource(gvk schema.GroupVersionKind, newBody func() fsm.Value, take func(p, body *corev1.Pod) field.ErrorList) Subresource {
	sub := statusOnlySubresource(gvk, newBody, take)
	sub.Update = func(obj fsm.Value, body runtime.Object) field.ErrorList {
		return take(obj.(*corev1.Pod), body.(*corev1.Pod))
	}
	return sub
}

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
	return append(errs, finishSpecChange(p, before)...)
}

// takeResize changes how much CPU and memory a pod and its containers may use ("resize"), and nothing else.
func takeResize(p, body *corev1.Pod) field.ErrorList {
	if _, mirror := p.Annotations[corev1.MirrorPodAnnotationKey]; mirror {
		return field.ErrorList{field.Forbidden(field.NewPath(""), "static pods cannot be resized")}
	}
	before := p.DeepCopy()
	path := field.NewPath("spec")
	errs := takeResources(p.Spec.Containers, body.Spec.Containers, path.Child("containers"))
	errs = append(errs, takeResources(p.Spec.InitContainers, body.Spec.InitContainers, path.Child("initContainers"))...)
	if len(errs) > 0 {
		return errs
	}
	if body.Spec.Resources != nil { // an old client omits the field, which then stays
		p.Spec.Resources = body.Spec.Resources
	}
	podrules.DefaultPod(&p.Spec)
	podrules.DefaultPodResources(&p.Spec)
	var oldContainers []*corev1.Container
	podspec.EachContainer(&before.Spec, path, func(c *corev1.Container, _ *field.Path) { oldContainers = append(oldContainers, c) })
	podspec.EachContainer(&p.Spec, path, func(c *corev1.Container, at *field.Path) {
		errs = append(errs, validateResized(&c.Resources, &oldContainers[0].Resources, at.Child("resources"))...)
		if !slices.Equal(c.ResizePolicy, oldContainers[0].ResizePolicy) {
			errs = append(errs, field.Forbidden(at.Child("resizePolicy"), onlyCPUAndMemoryMutable))
		}
		oldContainers = oldContainers[1:]
	})
	errs = append(errs, validateResizedInit(p.Spec.InitContainers, before.Spec.InitContainers, path.Child("initContainers"))...)
	if podLevel := p.Spec.Resources; podLevel != nil {
		old := cmp.Or(before.Spec.Resources, &corev1.ResourceRequirements{})
		errs = append(errs, validateResized(podLevel, old, path.Child("resources"))...)
		if before.Spec.Resources == nil && len(podLevel.Requests)+len(podLevel.Limits) == 0 {
			errs = append(errs, field.Forbidden(path, onlyCPUAndMemoryMutable))
		}
	}
	if qos := podrules.ComputeQOS(&p.Spec); qos != podrules.ComputeQOS(&before.Spec) {
		errs = append(errs, field.Invalid(path, qos, "Pod QOS Class may not change as a result of resizing"))
	}
	return append(errs, finishSpecChange(p, before)...)
}

const onlyCPUAndMemoryMutable = "only cpu and memory resources are mutable"

func takeResources(list, from []corev1.Container, path *field.Path) field.ErrorList {
	if len(list) != len(from) {
		return field.ErrorList{field.Forbidden(path, "pod resize may not add or remove containers")}
	}
	var errs field.ErrorList
	for i := range list {
		if list[i].Name != from[i].Name {
			errs = append(errs, field.Forbidden(path.Index(i).Child("name"), "containers may not be renamed or reordered on resize"))
			continue
		}
		list[i].Resources = from[i].Resources
		list[i].ResizePolicy = from[i].ResizePolicy
	}
	return errs
}

// validateResizedInit rejects a resize that could restart an init container, unless that container is a sidecar.
func validateResizedInit(updated, old []corev1.Container, path *field.Path) field.ErrorList {
	restarts := func(p corev1.ContainerResizePolicy) bool { return p.RestartPolicy == corev1.RestartContainer }
	var errs field.ErrorList
	for i := range updated {
		c := &updated[i]
		resized := !equality.Semantic.DeepEqual(c.Resources, old[i].Resources)
		if resized && !podrules.IsSidecar(c) && slices.ContainsFunc(c.ResizePolicy, restarts) {
			errs = append(errs, field.Forbidden(path.Index(i),
				"non-sidecar init containers with a resize policy of RestartContainer cannot be resized"))
		}
	}
	return errs
}

func validateResized(updated, old *corev1.ResourceRequirements, path *field.Path) field.ErrorList {
	errs := append(validateResizedList(old.Requests, updated.Requests, "requests", path), validateResizedList(old.Limits, updated.Limits, "limits", path)...)
	if !slices.Equal(updated.Claims, old.Claims) {
		errs = append(errs, field.Forbidden(path.Child("claims"), onlyCPUAndMemoryMutable))
	}
	return errs
}

// validateResizedList rejects removing a resource, and adding or changing any resource other than CPU and memory.
func validateResizedList(old, updated corev1.ResourceList, what string, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for name, amount := range old {
		next, found := updated[name]
		switch {
		case !found:
			errs = append(errs, field.Forbidden(path.Child(what), fmt.Sprintf("resource %s cannot be removed", what)))
		case name != corev1.ResourceCPU && name != corev1.ResourceMemory && next.Cmp(amount) != 0:
			errs = append(errs, field.Forbidden(path.Child(what), onlyCPUAndMemoryMutable))
		}
	}
	for name := range updated {
		if _, found := old[name]; !found && name != corev1.ResourceCPU && name != corev1.ResourceMemory {
			errs = append(errs, field.Forbidden(path.Child(what), onlyCPUAndMemoryMutable))
		}
	}
	return errs
}

// finishSpecChange increments the generation if the spec has changed, and returns the validation errors that the change
// adds.
func finishSpecChange(p, before *corev1.Pod) field.ErrorList {
	if !equality.Semantic.DeepEqual(&p.Spec, &before.Spec) {
		p.Generation++
	}
	path := field.NewPath("spec")
	return newErrors(podspec.Validate(&p.Spec, path), func() field.ErrorList { return podspec.Validate(&before.Spec, path) })
}

// containerMayRestart reports whether a container that exited with the code may run again, according to its restart rules,
// its restart policy or the pod's. A RestartAllContainers rule in any container applies to all of them.
func containerMayRestart(spec *corev1.PodSpec, name string, code int32) bool {
	if slices.ContainsFunc(spec.InitContainers, mayRestartAll) || slices.ContainsFunc(spec.Containers, mayRestartAll) {
		return true
	}
	policy := spec.RestartPolicy
	for i := range spec.Containers {
		c := &spec.Containers[i]
		for _, rule := range c.RestartPolicyRules {
			if c.Name != name || rule.ExitCodes == nil {
				continue
			}
			listed := slices.Contains(rule.ExitCodes.Values, code)
			restartsIfListed := rule.ExitCodes.Operator == corev1.ContainerRestartRuleOnExitCodesOpIn
			if listed == restartsIfListed {
				return true
			}
		}
		if c.Name == name && c.RestartPolicy != nil {
			policy = corev1.RestartPolicy(*c.RestartPolicy)
		}
	}
	return policy == corev1.RestartPolicyAlways || (policy == corev1.RestartPolicyOnFailure && code != 0)
}

func mayRestartAll(c corev1.Container) bool {
	return slices.ContainsFunc(c.RestartPolicyRules, func(rule corev1.ContainerRestartRule) bool {
		return rule.Action == corev1.ContainerRestartRuleActionRestartAllContainers
	})
}
