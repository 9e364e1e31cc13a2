package sleepwake

import (
	"errors"
	"fmt"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/objects/sleeping"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// callerResources are the resources whose objects can make the servers call a Service.
var callerResources = []string{
	"mutatingwebhookconfigurations.admissionregistration.k8s.io", "validatingwebhookconfigurations.admissionregistration.k8s.io",
	"apiservices.apiregistration.k8s.io", "customresourcedefinitions.apiextensions.k8s.io",
}

// checkWakeable fails unless the app has a Service through which a client can wake it.
func checkWakeable(v fsm.View, a sleeping.App) error {
	services := a.Services(v)
	switch {
	case len(services) == 0:
		return errors.New("no Service selects its pods, so nothing could wake it; add a Service")
	case !slices.ContainsFunc(services, serviceproxy.HasClusterIP):
		return fmt.Errorf("its Service %s is headless, so Holt does not see its connections; add a Service with a cluster IP, and make "+
			"the clients use that one", services[0].Name)
	}
	return nil
}

// checkTraffic fails if some of the app's clients could not wake it. It tolerates a headless Service, because every StatefulSet
// has one.
func checkTraffic(v fsm.View, a sleeping.App) error {
	if err := sleeping.CheckTemplate(a.Template); err != nil {
		return err
	}
	services := a.Services(v)
	for _, s := range services {
		if err := checkService(s); err != nil {
			return err
		}
		if err := checkDirectClients(v, s); err != nil {
			return err
		}
	}
	for _, pod := range a.Pods(v) {
		if !podutil.Active(pod) || !labels.SelectorFromValidatedSet(a.Template.Labels).Matches(labels.Set(pod.Labels)) {
			continue // it is about to be replaced
		}
		for _, s := range sleeping.Selecting(v, pod.Namespace, pod.Labels) {
			if serviceproxy.HasClusterIP(s) && !slices.Contains(services, s) {
				return fmt.Errorf("the Service %s selects its pods by a label that is not in the pod template, so it could not wake them; "+
					"change that selector", s.Name)
			}
		}
	}
	return nil
}

func checkService(s *corev1.Service) error {
	if !serviceproxy.HasClusterIP(s) {
		return nil
	}
	switch {
	case serviceproxy.Delegated(s):
		return fmt.Errorf("another proxy serves its Service %s; remove the label %s", s.Name, serviceproxy.NameLabel)
	case !sleeping.CanHoldClients(s):
		return fmt.Errorf("its Service %s has the traffic policy Local, so it serves clients only on nodes with a running pod; "+
			"use the policy Cluster", s.Name)
	}
	for _, port := range s.Spec.Ports {
		if port.Protocol != corev1.ProtocolTCP {
			return fmt.Errorf("its Service %s has the %s port %d, and only TCP clients can wait for a wake; remove that port",
				s.Name, port.Protocol, port.Port)
		}
	}
	return nil
}

// checkDirectClients finds the clients that look up the endpoints of a Service, and whose use of it the nodes do not report.
func checkDirectClients(v fsm.View, s *corev1.Service) error {
	if isCalledByServers(v, s) {
		return fmt.Errorf("its Service %s is a webhook or an APIService, which the servers call without a proxy; keep it awake", s.Name)
	}
	classes := sitefeed.IngressClasses(v)
	for o := range v.List(ingress.Resource, s.Namespace) {
		in := o.Value.(*networkingv1.Ingress)
		switch {
		case !leadsTo(in, s.Name):
		case !classes.Serves(in):
			return fmt.Errorf("another controller serves the Ingress %s, and dials the pods without a proxy; use the IngressClass %s",
				in.Name, ingress.Class)
		case !serviceproxy.HasClusterIP(s):
			return fmt.Errorf("the Ingress %s leads to its headless Service %s, whose idle time Holt does not measure; "+
				"make it lead to a Service with a cluster IP", in.Name, s.Name)
		}
	}
	return nil
}

func leadsTo(in *networkingv1.Ingress, service string) bool {
	matches := func(b *networkingv1.IngressBackend) bool {
		return b != nil && b.Service != nil && b.Service.Name == service
	}
	for _, rule := range in.Spec.Rules {
		for _, path := range ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
			if matches(&path.Backend) {
				return true
			}
		}
	}
	return matches(in.Spec.DefaultBackend)
}

func isCalledByServers(v fsm.View, s *corev1.Service) bool {
	name := types.NamespacedName{Namespace: s.Namespace, Name: s.Name}
	for _, resource := range callerResources {
		for o := range v.List(resource, "") {
			if slices.Contains(calledServices(o.Value), name) {
				return true
			}
		}
	}
	return false
}

// calledServices returns the Services that servers call because of an object of callerResources.
func calledServices(obj fsm.Value) (called []types.NamespacedName) {
	add := func(namespace, name string) {
		called = append(called, types.NamespacedName{Namespace: namespace, Name: name})
	}
	addWebhook := func(s *admissionregistrationv1.ServiceReference) {
		if s != nil {
			add(s.Namespace, s.Name)
		}
	}
	switch o := obj.(type) {
	case *admissionregistrationv1.MutatingWebhookConfiguration:
		for _, webhook := range o.Webhooks {
			addWebhook(webhook.ClientConfig.Service)
		}
	case *admissionregistrationv1.ValidatingWebhookConfiguration:
		for _, webhook := range o.Webhooks {
			addWebhook(webhook.ClientConfig.Service)
		}
	case *apiregistrationv1.APIService:
		if s := o.Spec.Service; s != nil {
			add(s.Namespace, s.Name)
		}
	case *apiextensionsv1.CustomResourceDefinition:
		conversion := ptr.Deref(o.Spec.Conversion, apiextensionsv1.CustomResourceConversion{})
		config := ptr.Deref(conversion.Webhook, apiextensionsv1.WebhookConversion{}).ClientConfig
		if config != nil && config.Service != nil {
			add(config.Service.Namespace, config.Service.Name)
		}
	}
	return called
}
