package kinds

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// service leaves the choice of families, cluster IPs and node ports to the API's allocator, which fills in those that are empty
// after Prepare and before Validate; Validate accepts them empty.
func service() *Kind {
	gvk := corev1.SchemeGroupVersion.WithKind("Service")
	newBody := func() fsm.Value { return &corev1.Service{} }
	return &Kind{
		GVK:      gvk,
		Resource: "services", Singular: "service", ShortNames: []string{"svc"}, Categories: []string{"all"},
		CreateOnUpdate: true,
		Namespaced:     true,
		New:            newBody,
		NewList:        func() runtime.Object { return &corev1.ServiceList{} },
		Warnings:       warn(warnings.Service),
		Default:        defaultService,
		Prepare:        prepareService,
		Validate:       validateService,
		ValidateCreate: func(obj fsm.Value) field.ErrorList { return validateSourceAnnotation(obj, nil) },
		ValidateUpdate: validateServiceUpdate,
		ValidateName:   apivalidation.NameIsDNSLabel,
		Subresources: map[string]Subresource{
			"proxy":  proxied[corev1.ServiceProxyOptions]("ServiceProxyOptions"),
			"status": statusSubresource(gvk, newBody, takeServiceStatus),
		},
		Fields: func(obj fsm.Value) fields.Set {
			s := obj.(*corev1.Service)
			return fields.Set{"spec.clusterIP": s.Spec.ClusterIP, "spec.type": string(s.Spec.Type)}
		},
		Indexes: serviceIndexes(),
		Columns: serviceColumns(),
		Row:     serviceRow,
	}
}

func defaultService(obj fsm.Value) {
	spec := &obj.(*corev1.Service).Spec
	setDefault(&spec.Type, corev1.ServiceTypeClusterIP)
	setDefault(&spec.SessionAffinity, corev1.ServiceAffinityNone)
	switch spec.SessionAffinity {
	case corev1.ServiceAffinityNone:
		spec.SessionAffinityConfig = nil
	case corev1.ServiceAffinityClientIP:
		setDefaultPointer(&spec.SessionAffinityConfig, corev1.SessionAffinityConfig{})
		setDefaultPointer(&spec.SessionAffinityConfig.ClientIP, corev1.ClientIPConfig{})
		setDefaultPointer(&spec.SessionAffinityConfig.ClientIP.TimeoutSeconds, corev1.DefaultClientIPServiceAffinitySeconds)
	}
	for i := range spec.Ports {
		port := &spec.Ports[i]
		setDefault(&port.Protocol, corev1.ProtocolTCP)
		if port.TargetPort == intstr.FromInt32(0) || port.TargetPort == intstr.FromString("") {
			port.TargetPort = intstr.FromInt32(port.Port)
		}
	}
	if spec.Type == corev1.ServiceTypeExternalName {
		if p := ptr.Deref(spec.InternalTrafficPolicy, ""); p == corev1.ServiceInternalTrafficPolicyCluster || p == corev1.ServiceInternalTrafficPolicyLocal {
			spec.InternalTrafficPolicy = nil // validation reports any other value
		}
		return
	}
	if externallyAccessible(spec) {
		setDefault(&spec.ExternalTrafficPolicy, corev1.ServiceExternalTrafficPolicyCluster)
	}
	setDefaultPointer(&spec.InternalTrafficPolicy, corev1.ServiceInternalTrafficPolicyCluster)
	if spec.Type == corev1.ServiceTypeLoadBalancer {
		setDefaultPointer(&spec.AllocateLoadBalancerNodePorts, true)
	}
}

// FamiliesOf returns the families of the valid addresses.
func FamiliesOf(addresses []string) (families []corev1.IPFamily) {
	for _, text := range addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			families = append(families, dualstack.Family(a))
		}
	}
	return families
}

// AllocatesNodePorts reports whether each port of the Service gets a node port automatically.
func AllocatesNodePorts(spec *corev1.ServiceSpec) bool {
	return spec.Type == corev1.ServiceTypeNodePort ||
		(spec.Type == corev1.ServiceTypeLoadBalancer && ptr.Deref(spec.AllocateLoadBalancerNodePorts, true))
}

func externallyAccessible(spec *corev1.ServiceSpec) bool {
	return hasNodePorts(spec) || (spec.Type == corev1.ServiceTypeClusterIP && len(spec.ExternalIPs) > 0)
}

func hasNodePorts(spec *corev1.ServiceSpec) bool {
	return spec.Type == corev1.ServiceTypeNodePort || spec.Type == corev1.ServiceTypeLoadBalancer
}

func prepareService(obj, before fsm.Value) {
	s := obj.(*corev1.Service)
	if before == nil {
		s.Status = corev1.ServiceStatus{}
		NormalizeClusterIPs(&s.Spec, &corev1.ServiceSpec{})
		return
	}
	old := before.(*corev1.Service)
	s.Status = *old.Status.DeepCopy()
	if s.Spec.Type != corev1.ServiceTypeLoadBalancer {
		s.Status.LoadBalancer = corev1.LoadBalancerStatus{}
	}
	loadbalancer.RenewClaim(s, old)
	NormalizeClusterIPs(&s.Spec, &old.Spec)
	keepNodePorts(&s.Spec, &old.Spec)
	dropAllocated(&s.Spec, &old.Spec)
}

// NormalizeClusterIPs keeps the addresses and families that an update leaves out, and derives clusterIPs for a client
// that knows only clusterIP. SingleStack releases the second family. old is empty for a new Service.
func NormalizeClusterIPs(spec, old *corev1.ServiceSpec) {
	if spec.Type != corev1.ServiceTypeExternalName && old.Type != corev1.ServiceTypeExternalName {
		setDefault(&spec.ClusterIP, old.ClusterIP)
		if len(spec.IPFamilies) == 0 {
			spec.IPFamilies = slices.Clone(old.IPFamilies)
		}
		if old.IPFamilyPolicy != nil {
			setDefaultPointer(&spec.IPFamilyPolicy, *old.IPFamilyPolicy)
		}
	}
	single := ptr.Deref(spec.IPFamilyPolicy, "") == corev1.IPFamilyPolicySingleStack
	switch {
	case len(spec.ClusterIPs) > 0 && !slices.Equal(spec.ClusterIPs, old.ClusterIPs): // the client has set clusterIPs itself
	case spec.ClusterIP == "":
		spec.ClusterIPs = nil
	case spec.ClusterIP != old.ClusterIP || single:
		spec.ClusterIPs = []string{spec.ClusterIP}
	default:
		spec.ClusterIPs = slices.Clone(old.ClusterIPs)
	}
	if single && len(spec.IPFamilies) > 1 && slices.Equal(spec.IPFamilies, old.IPFamilies) {
		spec.IPFamilies = spec.IPFamilies[:1:1]
	}
}

// keepNodePorts copies the node ports that an update leaves out. It finds the old port by its name, or else by its number.
func keepNodePorts(spec, old *corev1.ServiceSpec) {
	if HealthChecked(spec) {
		setDefault(&spec.HealthCheckNodePort, old.HealthCheckNodePort)
	}
	if !AllocatesNodePorts(spec) {
		return
	}
	type target struct {
		protocol corev1.Protocol
		port     int32
	}
	byName := map[string]int32{}
	byNumber := map[target]int32{}
	used := map[target]bool{}
	for _, port := range old.Ports {
		byName[port.Name] = port.NodePort
		byNumber[target{port.Protocol, port.Port}] = port.NodePort
	}
	for _, port := range spec.Ports {
		used[target{port.Protocol, port.NodePort}] = true
	}
	keep := func(port *corev1.ServicePort, n int32) {
		if port.NodePort == 0 && !used[target{port.Protocol, n}] {
			port.NodePort = n
			used[target{port.Protocol, n}] = true
		}
	}
	for i, port := range spec.Ports {
		keep(&spec.Ports[i], byName[port.Name])
	}
	for i, port := range spec.Ports {
		keep(&spec.Ports[i], byNumber[target{port.Protocol, port.Port}])
	}
}

// dropAllocated clears the fields that do not apply to the Service's new type. If the client has changed such a field in
// the same update, the field is kept, so that Validate reports the mistake.
func dropAllocated(spec, old *corev1.ServiceSpec) {
	becomesExternalName := spec.Type == corev1.ServiceTypeExternalName && old.Type != corev1.ServiceTypeExternalName
	sameClusterIPs := spec.ClusterIP == old.ClusterIP && slices.Equal(spec.ClusterIPs, old.ClusterIPs)
	if becomesExternalName && (len(spec.ClusterIPs) == 0 || sameClusterIPs) {
		spec.ClusterIP = ""
		spec.ClusterIPs = nil
		spec.IPFamilies = nil
		spec.IPFamilyPolicy = nil
	}
	if hasNodePorts(old) && !hasNodePorts(spec) {
		for i, port := range spec.Ports {
			if slices.ContainsFunc(old.Ports, func(p corev1.ServicePort) bool { return p.NodePort == port.NodePort }) {
				spec.Ports[i].NodePort = 0
			}
		}
	}
	if !externallyAccessible(spec) && spec.ExternalTrafficPolicy == old.ExternalTrafficPolicy {
		spec.ExternalTrafficPolicy = ""
	}
	if !HealthChecked(spec) && spec.HealthCheckNodePort == old.HealthCheckNodePort {
		spec.HealthCheckNodePort = 0
	}
	if spec.Type == corev1.ServiceTypeLoadBalancer || old.Type != corev1.ServiceTypeLoadBalancer {
		return
	}
	spec.AllocateLoadBalancerNodePorts = nil
	if equality.Semantic.DeepEqual(spec.LoadBalancerClass, old.LoadBalancerClass) {
		spec.LoadBalancerClass = nil
	}
}
