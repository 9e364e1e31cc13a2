package deploy

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/cli/apply"
)

// warnOfMovedPorts notes each Service that will lead to a port that only the new pods have. The Service changes at once, whereas the pods
// take a while and may never come. Compose projects name their ports, and so avoid this.
func (p *planner) warnOfMovedPorts() {
	if p.isCompose {
		return
	}
	steps := p.steps()
	for _, service := range steps {
		if service.action != changes || !is(service.object, apply.Service) {
			continue
		}
		for _, s := range steps {
			if s.replacesPods && isServing(s.live) && !hasOldPods(s.live) && selects(service.object, s.live) {
				p.warnIfCutOff(service, s.live)
			}
		}
	}
}

// warnIfCutOff adds a warning for each port of a Service whose new target a live workload does not declare.
func (p *planner) warnIfCutOff(service *step, workload object) {
	oldPorts := typed[corev1.Service](service.live.Object).Spec.Ports
	for _, port := range typed[corev1.Service](service.object.Object).Spec.Ports {
		at := slices.IndexFunc(oldPorts, func(old corev1.ServicePort) bool { return old.Name == port.Name })
		if at < 0 {
			continue
		}
		before := targetOf(oldPorts[at])
		after := targetOf(port)
		if before != after && !declaresTarget(workload, after) {
			p.note("Warning: %s changes its targetPort from %s to %s at once, so requests to the old pods of %s may fail until the new ones are ready. "+
				"To avoid that, use a named port: first deploy a name for the present containerPort, and then set targetPort to that name.",
				apply.Name(service.object), before.String(), after.String(), apply.Name(workload))
		}
	}
}

// targetOf returns a port's targetPort, or the API's default for it.
func targetOf(port corev1.ServicePort) intstr.IntOrString {
	if port.TargetPort.IntVal == 0 && port.TargetPort.StrVal == "" {
		return intstr.FromInt32(port.Port)
	}
	return port.TargetPort
}

func declaresTarget(workload object, target intstr.IntOrString) bool {
	isTarget := func(port corev1.ContainerPort) bool {
		return target == intstr.FromInt32(port.ContainerPort) || target == intstr.FromString(port.Name)
	}
	spec := typedPodSpec(workload)
	return slices.ContainsFunc(slices.Concat(spec.InitContainers, spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, isTarget)
	})
}
