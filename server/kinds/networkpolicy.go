package kinds

import (
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func networkPolicy() *Kind {
	return &Kind{
		GVK:      networkingv1.SchemeGroupVersion.WithKind("NetworkPolicy"),
		Resource: "networkpolicies", Singular: "networkpolicy", ShortNames: []string{"netpol"},
		Namespaced: true,
		New:        func() fsm.Value { return &networkingv1.NetworkPolicy{} },
		NewList:    func() runtime.Object { return &networkingv1.NetworkPolicyList{} },
		Default:    defaultNetworkPolicy,
		Prepare: preparer[*networkingv1.NetworkPolicy]{
			spec: func(p *networkingv1.NetworkPolicy) any { return &p.Spec },
		}.prepare,
		Validate: func(obj fsm.Value) field.ErrorList {
			return validateNetworkPolicy(&obj.(*networkingv1.NetworkPolicy).Spec, field.NewPath("spec"))
		},
		ValidateCreate: func(obj fsm.Value) field.ErrorList { return validatePolicySize(obj, &networkingv1.NetworkPolicy{}) },
		ValidateUpdate: validatePolicySize,
		Columns: []metav1.TableColumnDefinition{
			column("Pod-Selector", "string", networkingv1.NetworkPolicySpec{}.SwaggerDoc()["podSelector"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{metav1.FormatLabelSelector(&obj.(*networkingv1.NetworkPolicy).Spec.PodSelector), age(obj, now)}
		},
	}
}

// defaultNetworkPolicy defaults each port to TCP, and policyTypes to Ingress, plus Egress if the policy has egress
// rules.
func defaultNetworkPolicy(obj fsm.Value) {
	spec := &obj.(*networkingv1.NetworkPolicy).Spec
	if len(spec.PolicyTypes) == 0 {
		spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
		if len(spec.Egress) > 0 {
			spec.PolicyTypes = append(spec.PolicyTypes, networkingv1.PolicyTypeEgress)
		}
	}
	for _, rule := range spec.Ingress {
		defaultPolicyPorts(rule.Ports)
	}
	for _, rule := range spec.Egress {
		defaultPolicyPorts(rule.Ports)
	}
}

func defaultPolicyPorts(ports []networkingv1.NetworkPolicyPort) {
	for i := range ports {
		setDefaultPointer(&ports[i].Protocol, corev1.ProtocolTCP)
	}
}

func validateNetworkPolicy(spec *networkingv1.NetworkPolicySpec, path *field.Path) field.ErrorList {
	errs := metav1validation.ValidateLabelSelector(&spec.PodSelector, metav1validation.LabelSelectorValidationOptions{}, path.Child("podSelector"))
	for i, rule := range spec.Ingress {
		errs = append(errs, validatePolicyRule(rule.Ports, rule.From, "from", path.Child("ingress").Index(i))...)
	}
	for i, rule := range spec.Egress {
		errs = append(errs, validatePolicyRule(rule.Ports, rule.To, "to", path.Child("egress").Index(i))...)
	}
	at := path.Child("policyTypes")
	if len(spec.PolicyTypes) > 2 {
		return append(errs, field.Invalid(at, &spec.PolicyTypes, "may not specify more than two policyTypes"))
	}
	for i, kind := range spec.PolicyTypes {
		errs = append(errs, oneOf(at.Index(i), kind, networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress)...)
	}
	return errs
}

// validatePolicySize rejects a policy so large that it would delay a node's pods and Services. The time that the kernel
// takes to load a policy grows with the square of its rules. A stored policy that exceeds the limits may keep its size.
func validatePolicySize(obj, old fsm.Value) field.ErrorList {
	const (
		maxRules = 1000
		maxPorts = 5000
	)
	rules, ports := policySize(&obj.(*networkingv1.NetworkPolicy).Spec)
	oldRules, oldPorts := policySize(&old.(*networkingv1.NetworkPolicy).Spec)
	if rules <= max(maxRules, oldRules) && ports <= max(maxPorts, oldPorts) {
		return nil
	}
	return field.ErrorList{field.Forbidden(field.NewPath("spec"), fmt.Sprintf(
		"may have at most %d rules and %d ports; list several peers in one rule, and use endPort for port ranges", maxRules, maxPorts))}
}

func policySize(spec *networkingv1.NetworkPolicySpec) (rules, ports int) {
	for _, rule := range spec.Ingress {
		ports += len(rule.Ports)
	}
	for _, rule := range spec.Egress {
		ports += len(rule.Ports)
	}
	return len(spec.Ingress) + len(spec.Egress), ports
}

// validatePolicyRule checks an ingress or egress rule. name is the field that holds its peers: "from" or "to".
func validatePolicyRule(ports []networkingv1.NetworkPolicyPort, peers []networkingv1.NetworkPolicyPeer, name string, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i := range ports {
		errs = append(errs, validatePolicyPort(&ports[i], path.Child("ports").Index(i))...)
	}
	for i := range peers {
		errs = append(errs, validatePolicyPeer(&peers[i], path.Child(name).Index(i))...)
	}
	return errs
}

func validatePolicyPort(p *networkingv1.NetworkPolicyPort, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if p.Protocol != nil {
		errs = append(errs, oneOf(path.Child("protocol"), *p.Protocol, corev1.ProtocolTCP, corev1.ProtocolUDP, corev1.ProtocolSCTP)...)
	}
	port := path.Child("port")
	end := path.Child("endPort")
	switch {
	case p.Port == nil && p.EndPort != nil:
		return append(errs, field.Invalid(end, *p.EndPort, "may not be specified when `port` is not specified"))
	case p.Port == nil:
		return errs
	case p.Port.Type == intstr.String:
		if p.EndPort != nil {
			errs = append(errs, field.Invalid(end, *p.EndPort, "may not be specified when `port` is non-numeric"))
		}
		return append(errs, invalid(port, p.Port.StrVal, validation.IsValidPortName(p.Port.StrVal))...)
	}
	errs = append(errs, invalid(port, p.Port.IntVal, validation.IsValidPortNum(int(p.Port.IntVal)))...)
	if p.EndPort == nil {
		return errs
	}
	if *p.EndPort < p.Port.IntVal {
		errs = append(errs, field.Invalid(end, *p.EndPort, "must be greater than or equal to `port`"))
	}
	return append(errs, invalid(end, *p.EndPort, validation.IsValidPortNum(int(*p.EndPort)))...)
}

func validatePolicyPeer(p *networkingv1.NetworkPolicyPeer, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	options := metav1validation.LabelSelectorValidationOptions{}
	if p.PodSelector != nil {
		errs = append(errs, metav1validation.ValidateLabelSelector(p.PodSelector, options, path.Child("podSelector"))...)
	}
	if p.NamespaceSelector != nil {
		errs = append(errs, metav1validation.ValidateLabelSelector(p.NamespaceSelector, options, path.Child("namespaceSelector"))...)
	}
	selects := p.PodSelector != nil || p.NamespaceSelector != nil
	switch {
	case p.IPBlock == nil && !selects:
		return append(errs, field.Required(path, "must specify a peer"))
	case p.IPBlock == nil:
		return errs
	}
	errs = append(errs, validateIPBlock(p.IPBlock, path.Child("ipBlock"))...)
	if selects {
		errs = append(errs, field.Forbidden(path, "may not specify both ipBlock and another peer"))
	}
	return errs
}

// validateIPBlock checks an ipBlock with the rules that Kubernetes applies to its legacy CIDR fields.
func validateIPBlock(b *networkingv1.IPBlock, path *field.Path) field.ErrorList {
	if b.CIDR == "" {
		return field.ErrorList{field.Required(path.Child("cidr"), "")}
	}
	errs := validation.IsValidCIDRForLegacyField(path.Child("cidr"), b.CIDR, true, nil)
	// IsValidCIDRForLegacyField reports malformed CIDRs, here and in the loop, so a parse error only skips the subset
	// check.
	block, err := netip.ParsePrefix(b.CIDR)
	if err != nil {
		return errs
	}
	for i, text := range b.Except {
		at := path.Child("except").Index(i)
		errs = append(errs, validation.IsValidCIDRForLegacyField(at, text, true, nil)...)
		except, err := netip.ParsePrefix(text)
		if err == nil && (!block.Contains(except.Addr()) || block.Bits() >= except.Bits()) {
			errs = append(errs, field.Invalid(at, text, "must be a strict subset of `cidr`"))
		}
	}
	return errs
}
