package compose

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
)

// namePorts makes the published ports refer to the container's ports by name. A deploy changes the Service before the pods, and may
// fail in between, so each pod must be reached on the port that it has itself. A Job keeps the numbers, because it would run again
// if its template changed.
func (s *service) namePorts() {
	if s.balancer == nil || !s.keepsRunning() || !s.t.hasAddressRules() {
		return
	}
	var fallbacks []string
	for i := range s.balancer.Spec.Ports {
		port := &s.balancer.Spec.Ports[i]
		name := s.containerPortName(*port)
		fallback := s.fallbackPort(*port, name)
		fallbacks = append(fallbacks, fmt.Sprintf("%s=%d", port.Name, fallback))
		port.TargetPort = intstr.FromString(name)
		s.open(port.Protocol, port.TargetPort)
		s.open(port.Protocol, intstr.FromInt32(fallback))
	}
	metav1.SetMetaDataAnnotation(&s.balancer.ObjectMeta, serviceproxy.FallbackPortsAnnotation, strings.Join(fallbacks, ","))
}

// containerPortName names a container port after the first port that leads to it, which stays the same when the container port
// changes. Server-side apply allows only one name for each number.
func (s *service) containerPortName(published corev1.ServicePort) string {
	number := published.TargetPort.IntVal
	for _, p := range s.container.Ports {
		if p.ContainerPort == number && p.Protocol == published.Protocol {
			return p.Name
		}
	}
	s.container.Ports = append(s.container.Ports, corev1.ContainerPort{Name: published.Name, ContainerPort: number, Protocol: published.Protocol})
	return published.Name
}

// fallbackPort returns the container port for the pods that lack the name, such as those of v0.4.0. While any of them may be running,
// that is the port at which the published port reaches them now.
func (s *service) fallbackPort(published corev1.ServicePort, name string) int32 {
	target := published.TargetPort.IntVal
	declared, isRolledOut := s.deployedPorts()
	live := findByName(s.t.cluster.Services, s.balancer.Name)
	allPodsHaveName := isRolledOut && numberOfPort(declared, name) != 0
	if live == nil || allPodsHaveName {
		return target
	}
	i := slices.IndexFunc(live.Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == published.Name })
	if i < 0 {
		return target
	}
	liveTarget := live.Spec.Ports[i].TargetPort
	if liveTarget.Type == intstr.Int {
		return liveTarget.IntVal
	}
	if number := numberOfPort(declared, liveTarget.StrVal); number != 0 && liveTarget.StrVal != name {
		return number
	}
	if number, ok := serviceproxy.FallbackPort(live, published.Name); ok {
		return number
	}
	return target
}

// deployedPorts returns the container ports in the template of the service's live workload, and whether all pods have that template.
func (s *service) deployedPorts() (ports []corev1.ContainerPort, isRolledOut bool) {
	if d := findByName(s.t.cluster.Deployments, s.w.name); d != nil {
		return portsOf(d.Spec.Template), d.Status.ObservedGeneration >= d.Generation && d.Status.UpdatedReplicas == d.Status.Replicas
	}
	if d := findByName(s.t.cluster.DaemonSets, s.w.name); d != nil {
		status := d.Status
		return portsOf(d.Spec.Template), status.ObservedGeneration >= d.Generation && status.UpdatedNumberScheduled == status.CurrentNumberScheduled
	}
	return nil, false
}

func portsOf(template corev1.PodTemplateSpec) (ports []corev1.ContainerPort) {
	for _, c := range template.Spec.Containers {
		ports = append(ports, c.Ports...)
	}
	return ports
}

// numberOfPort returns 0 if no port has the name.
func numberOfPort(ports []corev1.ContainerPort, name string) int32 {
	for _, p := range ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

// findByName returns nil if no object has the name.
func findByName[T metav1.Object](objects []T, name string) (found T) {
	for _, o := range objects {
		if o.GetName() == name {
			return o
		}
	}
	return found
}
