package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

type peers = []networkingv1.NetworkPolicyPeer

func (s *service) networkMode() {
	for name := range s.Networks {
		if _, ok := s.t.in.Networks[name]; !ok {
			s.at("networks", name).reject("the network is not defined: add it to the top-level networks")
		}
	}
	switch s.NetworkMode {
	case "", "none":
	case "host":
		s.pod.HostNetwork = true
	case "bridge", "default":
		s.Networks = map[string]*types.ServiceNetworkConfig{"default": nil}
		s.at("network_mode").note("the service joins the project's default network")
	default:
		s.at("network_mode").reject("each service is a pod with a network of its own: %s", useManifests)
	}
}

func (s *service) isInternal() bool {
	return len(s.Networks) > 0 && !slices.ContainsFunc(sorted(s.Networks), func(name string) bool { return !s.t.in.Networks[name].Internal })
}

// networks lets the members of each network accept all pods of the namespace, except the other services.
// That way a debugging pod works, and a service that was removed from the files keeps working until it is pruned.
func (t *translation) networks() {
	services := t.networksByService()
	members := map[string][]string{}
	for _, service := range sorted(services) {
		for _, name := range services[service] {
			members[name] = append(members[name], label(service))
		}
	}
	for _, name := range sorted(members) {
		at := t.top("networks", name)
		// A rejected driver makes Load fail in the end. Continue, to check the rest of the project.
		if driver := t.in.Networks[name].Driver; driver != "" && driver != "bridge" && driver != "overlay" {
			at.at("driver").reject("all pods use the cluster's network: remove the driver, and publish ports or use network_mode: host")
		}
		if own := t.in.Networks[name].Name; own != "" && own != t.in.Name+"_"+name { // compose-go's default
			at.at("name").noteIgnored("other projects cannot join the network")
		}
		var others []string
		for _, service := range sorted(services) {
			if !slices.Contains(services[service], name) {
				others = append(others, label(service))
			}
		}
		t.addPolicy(at, "network-"+label(name), networkingv1.NetworkPolicySpec{
			PodSelector: *selectServices(metav1.LabelSelectorOpIn, members[name]),
			Ingress:     []networkingv1.NetworkPolicyIngressRule{{From: peers{{PodSelector: selectServices(metav1.LabelSelectorOpNotIn, others)}}}},
		})
	}
}

// networksByService includes the services that are deployed although no profile selects them, because they keep running.
func (t *translation) networksByService() map[string][]string {
	networks := map[string][]string{}
	for _, s := range t.services {
		networks[s.Name] = sorted(s.Networks)
	}
	for name, inactive := range t.in.DisabledServices {
		if t.cluster.newestPod(label(name)) == nil {
			continue
		}
		networks[name] = sorted(inactive.Networks)
		if inactive.NetworkMode == "bridge" || inactive.NetworkMode == "default" {
			networks[name] = []string{"default"}
		}
	}
	return networks
}

func selectServices(operator metav1.LabelSelectorOperator, names []string) *metav1.LabelSelector {
	if len(names) == 0 {
		return &metav1.LabelSelector{}
	}
	return &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: ServiceLabel, Operator: operator, Values: names}}}
}

// policy opens the service's published ports and its site, and keeps an internal service inside.
func (s *service) policy() {
	spec := networkingv1.NetworkPolicySpec{PodSelector: *labelled(ServiceLabel, s.w.name)}
	if s.public != nil {
		spec.Ingress = append(spec.Ingress, networkingv1.NetworkPolicyIngressRule{Ports: s.public})
	}
	if s.sitePort != 0 {
		spec.Ingress = append(spec.Ingress, networkingv1.NetworkPolicyIngressRule{
			From:  peers{{NamespaceSelector: labelled("holt.dev/sites", "true")}},
			Ports: []networkingv1.NetworkPolicyPort{{Protocol: new(corev1.ProtocolTCP), Port: new(intstr.FromString(sitePortName))}}})
	}
	if s.isInternal() {
		spec.Egress = []networkingv1.NetworkPolicyEgressRule{{To: peers{{PodSelector: &metav1.LabelSelector{}},
			{NamespaceSelector: labelled(corev1.LabelMetadataName, metav1.NamespaceSystem), PodSelector: labelled("k8s-app", "kube-dns")}}}}
	}
	if s.isInternal() || s.NetworkMode == "none" {
		spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeEgress}
	}
	if spec.Ingress != nil || spec.PolicyTypes != nil {
		s.t.addPolicy(s.key, "service-"+s.w.name, spec)
	}
}

func labelled(name, value string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{name: value}}
}

func (t *translation) addPolicy(at key, name string, spec networkingv1.NetworkPolicySpec) {
	spec.PolicyTypes = append(spec.PolicyTypes, networkingv1.PolicyTypeIngress)
	t.add(at, at.title(), named(&networkingv1.NetworkPolicy{Spec: spec}, "networking.k8s.io/v1", "NetworkPolicy", name))
}
