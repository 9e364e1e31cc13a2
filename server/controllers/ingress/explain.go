package ingress

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/sites/sitefeed"
)

// maxNodeFindings bounds the findings about single nodes.
const maxNodeFindings = 6

// Explanation tells why a site does not answer, as far as the cluster's state shows it.
type Explanation struct {
	Findings []Finding `json:"findings,omitempty"`
	// A client can check the rest from outside. Addresses are of all serving nodes.
	Hosts     []string `json:"hosts,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	Port      uint16   `json:"port,omitempty"`
}

// Finding is one cause, with the next thing to do.
type Finding struct {
	Topic   string `json:"topic"`
	Message string `json:"message"`
}

// Add adds a finding once.
func (e *Explanation) Add(topic, format string, args ...any) {
	if f := (Finding{topic, fmt.Sprintf(format, args...)}); !slices.Contains(e.Findings, f) {
		e.Findings = append(e.Findings, f)
	}
}

// Explain examines an Ingress of the view.
func Explain(v fsm.View, in *networkingv1.Ingress, now time.Time, others ...HostClaims) Explanation {
	var e Explanation
	if classes := sitefeed.IngressClasses(v); !classes.Serves(in) {
		e.Add("class", "%s: set spec.ingressClassName to %s", classProblem(classes, ingress.ClassOf(in)), ingress.Class)
		return e
	}
	e.Hosts, e.Port = ingress.Hosts(in), portOf(in)
	for _, p := range problemsOf(&ingress.Translator{}, v, others)[in] {
		e.Add("routes", "%s", p.Message)
	}
	seen := map[routing.EndpointsKey]bool{}
	for _, rule := range ingress.Rules(in, sitefeed.CAs(v)) {
		e.checkRule(v, rule, seen)
	}
	e.checkNodes(v)
	e.checkCertificates(v, in, now)
	return e
}

func classProblem(classes ingress.Classes, name string) string {
	if name == "" {
		return "the Ingress has no class, and holt is not the only default class"
	}
	for _, c := range classes {
		if c.Name == name {
			return fmt.Sprintf("the class %s belongs to the controller %s", name, c.Spec.Controller)
		}
	}
	return fmt.Sprintf("the class %s does not exist", name)
}

func (e *Explanation) checkRule(v fsm.View, rule *routing.Rule, seen map[routing.EndpointsKey]bool) {
	var backends []routing.Backend
	if rule.Filters.Redirect == nil {
		backends = slices.Clone(rule.Backends)
	}
	if a := rule.ExternalAuth; a != nil && a.Backend != nil {
		backends = append(backends, *a.Backend)
	}
	for _, b := range backends {
		if !seen[b.Endpoints] {
			seen[b.Endpoints] = true
			e.checkService(v, b.Endpoints)
		}
	}
	if a := rule.BasicAuth; a != nil {
		name, file := ingress.Users(a.Users, func(namespace, name string) *corev1.Secret { return sitefeed.Secret(v, namespace, name) })
		if len(file) == 0 {
			e.Add("routes", "the Secret %s has no users: create it with an htpasswd file under the key %s", name, ingress.UsersKey)
		}
	}
}

func (e *Explanation) checkService(v fsm.View, key routing.EndpointsKey) {
	o, ok := v.Get(fsm.Key{Resource: "services", Namespace: key.Namespace, Name: key.Service})
	if !ok {
		e.Add("endpoints", "the Service %s does not exist: create it in the namespace %s", key.Service, key.Namespace)
		return
	}
	service := o.Value.(*corev1.Service)
	port, ok := ingress.ServicePort(service, key.Port)
	if !ok {
		e.Add("endpoints", "the Service %s has no TCP port %s: name the Service's port, not the container's", key.Service, key.Port)
		return
	}
	if service.Spec.Type == corev1.ServiceTypeExternalName {
		if strings.Contains(service.Spec.ExternalName+".", ".svc.") {
			e.Add("endpoints", "the Service %s is an ExternalName inside the cluster: put the Ingress into the namespace of its target", key.Service)
		}
		return
	}
	unready := 0
	for o := range v.ByIndex("endpointslices.discovery.k8s.io", kinds.ByService, key.Namespace+"/"+key.Service) {
		if slice := o.Value.(*discoveryv1.EndpointSlice); ingress.TargetPort(slice, port) != 0 {
			if slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, true) }) {
				return
			}
			unready += len(slice.Endpoints)
		}
	}
	if unready > 0 {
		e.Add("endpoints", "no pod of the Service %s is ready: see kubectl describe pods -n %s", key.Service, key.Namespace)
	} else if pod := podWithoutNode(v, service); pod != "" {
		e.Add("endpoints", "the pods of the Service %s wait for a node: see holt why pod/%s -n %s", key.Service, pod, key.Namespace)
	} else {
		e.Add("endpoints", "the Service %s has no endpoints: start pods that match its selector and have its targetPort", key.Service)
	}
}

// podWithoutNode returns the name of an unscheduled pod of the Service, or "".
func podWithoutNode(v fsm.View, service *corev1.Service) string {
	selector := labels.SelectorFromSet(service.Spec.Selector)
	for o := range v.List("pods", service.Namespace) {
		if pod := o.Value.(*corev1.Pod); pod.Spec.NodeName == "" && !selector.Empty() && selector.Matches(labels.Set(pod.Labels)) {
			return pod.Name
		}
	}
	return ""
}

func (e *Explanation) checkNodes(v fsm.View) {
	nodes, before := sitefeed.Selected(v), len(e.Findings)
	if len(nodes) == 0 {
		e.Add("nodes", "no ready node serves sites: see kubectl get nodes, and node-selector in the ConfigMap %s/%s", feed.SettingsNamespace, feed.SettingsName)
	}
	for _, n := range nodes {
		report := feed.ReportOf(n)
		if slices.Contains(report.Ports, e.Port) {
			e.Addresses = append(e.Addresses, sitefeed.NodeAddresses(n)...)
		}
		if len(e.Findings)-before >= maxNodeFindings {
			continue
		}
		if len(report.Ports)+len(report.Blocked) == 0 {
			e.Add("nodes", "the node %s reports no ports: upgrade its agent, or read the agent's log", n.Name)
		}
		for _, port := range slices.Sorted(maps.Keys(report.Blocked)) {
			if port == ports.HTTP || port == e.Port {
				e.Add("port", "port %d is blocked on the node %s: %s", port, n.Name, report.Blocked[port])
			}
		}
	}
}
