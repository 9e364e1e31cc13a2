package kinds

import (
	"fmt"
	"slices"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func ingress() *Kind {
	gvk := networkingv1.SchemeGroupVersion.WithKind("Ingress")
	newBody := func() fsm.Value { return &networkingv1.Ingress{} }
	return &Kind{
		GVK:      gvk,
		Resource: "ingresses", Singular: "ingress", ShortNames: []string{"ing"},
		Namespaced: true,
		New:        newBody,
		NewList:    func() runtime.Object { return &networkingv1.IngressList{} },
		Warnings:   warn(warnings.Ingress),
		Prepare: preparer[*networkingv1.Ingress]{
			spec:       func(i *networkingv1.Ingress) any { return &i.Spec },
			initStatus: func(i *networkingv1.Ingress) { i.Status = networkingv1.IngressStatus{} },
			keepStatus: func(i, old *networkingv1.Ingress) { i.Status = old.Status },
		}.prepare,
		Validate: func(obj fsm.Value) field.ErrorList {
			return validateIngress(&obj.(*networkingv1.Ingress).Spec, field.NewPath("spec"))
		},
		ValidateCreate: validateIngressAnnotation,
		Subresources:   map[string]Subresource{"status": statusSubresource(gvk, newBody, takeIngressStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("Class", "string", "The name of the IngressClass resource that should be used for additional configuration"),
			column("Hosts", "string", "Hosts that incoming requests are matched against before the ingress rule"),
			column("Address", "string", "Address is a list containing ingress points for the load-balancer"),
			column("Ports", "string", "Ports of TLS configurations that open"),
			ageColumn(),
		},
		Row: ingressRow,
	}
}

func ingressRow(obj fsm.Value, now time.Time) []any {
	i := obj.(*networkingv1.Ingress)
	class := none
	ports := "80"
	if i.Spec.IngressClassName != nil {
		class = *i.Spec.IngressClassName
	}
	if len(i.Spec.TLS) > 0 {
		ports = "80, 443"
	}
	return []any{class, ingressHosts(i.Spec.Rules), ingressAddresses(i.Status.LoadBalancer.Ingress), ports, age(obj, now)}
}

// ingressHosts lists the first few hosts of the rules, or "*" if no rule has a host.
func ingressHosts(rules []networkingv1.IngressRule) string {
	var hosts []string
	more := false
	for _, rule := range rules {
		switch {
		case len(hosts) == maxShown:
			more = true
		case rule.Host != "":
			hosts = append(hosts, rule.Host)
		}
	}
	switch list := strings.Join(hosts, ","); {
	case list == "":
		return "*"
	case more:
		return fmt.Sprintf("%s + %d more...", list, len(rules)-maxShown)
	default:
		return list
	}
}

func ingressAddresses(points []networkingv1.IngressLoadBalancerIngress) string {
	var all []string
	for _, point := range points {
		if point.IP != "" {
			all = append(all, point.IP)
		} else if point.Hostname != "" {
			all = append(all, point.Hostname)
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ",")
}
