package kinds

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// validateBalancer checks what only Services of the type LoadBalancer have.
func validateBalancer(s *corev1.ServiceSpec, path *field.Path) field.ErrorList {
	errs := validateHealthPort(s, path.Child("healthCheckNodePort"))
	if s.Type != corev1.ServiceTypeLoadBalancer {
		for _, f := range []struct {
			name string
			set  bool
		}{
			{"LoadBalancerSourceRanges", len(s.LoadBalancerSourceRanges) > 0},
			{"allocateLoadBalancerNodePorts", s.AllocateLoadBalancerNodePorts != nil},
			{"loadBalancerClass", s.LoadBalancerClass != nil},
		} {
			if f.set {
				errs = append(errs, field.Forbidden(path.Child(f.name), "may only be used when `type` is 'LoadBalancer'"))
			}
		}
		return errs
	}
	if class := s.LoadBalancerClass; class != nil {
		errs = append(errs, invalid(path.Child("loadBalancerClass"), *class, validation.IsQualifiedName(*class))...)
	}
	return errs
}

func validateHealthPort(s *corev1.ServiceSpec, path *field.Path) field.ErrorList {
	port := s.HealthCheckNodePort
	switch {
	case port == 0:
		return nil
	case !HealthChecked(s):
		return field.ErrorList{field.Invalid(path, port, "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'")}
	}
	return invalid(path, port, validation.IsValidPortNum(int(port)))
}

// HealthChecked reports whether load balancers probe the nodes to find out which of them run the Service's pods.
func HealthChecked(s *corev1.ServiceSpec) bool {
	return s.Type == corev1.ServiceTypeLoadBalancer && s.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
}

// validateBalancerUpdate rejects changes to the health check node port and the class of an existing load balancer.
func validateBalancerUpdate(s, old *corev1.ServiceSpec, path *field.Path) field.ErrorList {
	if HealthChecked(s) && old.HealthCheckNodePort != 0 && s.HealthCheckNodePort != old.HealthCheckNodePort {
		return field.ErrorList{field.Forbidden(path.Child("healthCheckNodePort"), "field is immutable")}
	}
	balanced := s.Type == corev1.ServiceTypeLoadBalancer && old.Type == corev1.ServiceTypeLoadBalancer
	if !balanced || equality.Semantic.DeepEqual(s.LoadBalancerClass, old.LoadBalancerClass) {
		return nil
	}
	return field.ErrorList{field.Invalid(path.Child("loadBalancerClass"), s.LoadBalancerClass, "may not change once set")}
}

// validateSourceAnnotation checks the annotation that stands for loadBalancerSourceRanges, if it differs from the old one.
func validateSourceAnnotation(obj fsm.Value, old map[string]string) (errs field.ErrorList) {
	const key = corev1.AnnotationLoadBalancerSourceRangesKey
	if value := obj.GetAnnotations()[key]; value != old[key] {
		for _, cidr := range loadbalancer.SplitList(value) {
			errs = append(errs, validation.IsValidCIDRForLegacyField(field.NewPath("metadata", "annotations").Key(key), cidr, true, nil)...)
		}
	}
	return errs
}

// takeServiceStatus defaults and checks a new status.
func takeServiceStatus(s, body *corev1.Service) (errs field.ErrorList) {
	s.Status = *body.Status.DeepCopy()
	ingress := s.Status.LoadBalancer.Ingress
	path := field.NewPath("status", "loadBalancer", "ingress")
	if s.Spec.Type != corev1.ServiceTypeLoadBalancer && len(ingress) > 0 {
		return field.ErrorList{field.Forbidden(path, "may only be used when `spec.type` is 'LoadBalancer'")}
	}
	for i := range ingress {
		in := &ingress[i]
		at := path.Index(i)
		if in.IP != "" {
			setDefaultPointer(&in.IPMode, corev1.LoadBalancerIPModeVIP)
			errs = append(errs, validation.IsValidIPForLegacyField(at.Child("ip"), in.IP, true, nil)...)
			errs = append(errs, oneOf(at.Child("ipMode"), *in.IPMode, corev1.LoadBalancerIPModeProxy, corev1.LoadBalancerIPModeVIP)...)
		} else if in.IPMode != nil {
			errs = append(errs, field.Forbidden(at.Child("ipMode"), "may not be specified when `ip` is not set"))
		}
		if _, err := netip.ParseAddr(in.Hostname); err == nil {
			errs = append(errs, field.Invalid(at.Child("hostname"), in.Hostname, "must be a DNS name, not an IP address"))
		} else if in.Hostname != "" {
			errs = append(errs, invalid(at.Child("hostname"), in.Hostname, validation.IsDNS1123Subdomain(in.Hostname))...)
		}
	}
	return errs
}
