package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	// maxNodeFindings bounds the findings about single nodes.
	maxNodeFindings = 6
)

// Finding is one cause, with its next step.
type Finding struct {
	Topic string
	Cause string
	Next  string
	// Rival is set if the cause mentions the object that has won a host, a path or a port.
	Rival problem.Rival
	// Partial is set if the site still answers. OfSecret is set if the cause is a missing or unusable certificate.
	Partial  bool
	OfSecret bool
	// Problem and ResolvesItself have the same meaning as in holtapi.Finding.
	Problem        problem.Reason
	ResolvesItself bool
}

// Explanation describes why a site does not answer, as far as the translation and the nodes' reports show it.
type Explanation struct {
	Findings []Finding
	// A client can check the rest from outside. Addresses has those of all serving nodes.
	Hosts     []string
	Addresses []string
	Port      uint16
	// Backends and UserFiles are left for the caller to examine. UserFiles has the htpasswd files by Secret name.
	Backends  []routing.EndpointsKey
	UserFiles map[string][]byte
}

// add adds a finding once. kind has all fields but the cause and the next step.
func (e *Explanation) add(kind Finding, cause, next string) {
	kind.Cause = cause
	kind.Next = next
	if !slices.Contains(e.Findings, kind) {
		e.Findings = append(e.Findings, kind)
	}
}

// Examiner explains the Ingresses of one view, which it translates once. It is not safe for concurrent use.
type Examiner struct {
	view       fsm.View
	classes    ingress.Classes
	problems   map[*networkingv1.Ingress][]ingress.Problem
	unresolved map[fsm.Key][]external.Target
	nodes      map[uint16]*Explanation // by port
}

// NewExaminer translates the view's Ingresses.
func NewExaminer(v fsm.View, others ...HostClaims) *Examiner {
	var t ingress.Translator
	x := &Examiner{
		view:       v,
		classes:    sitefeed.IngressClasses(v),
		problems:   problemsOf(&t, v, others),
		unresolved: map[fsm.Key][]external.Target{},
		nodes:      map[uint16]*Explanation{},
	}
	if unresolved := Unresolved(v); len(unresolved) > 0 {
		targets := sitefeed.Targets(v, t.Translate(sitefeed.Ingresses(v), sitefeed.Lookup(v)))
		for _, target := range slices.SortedFunc(maps.Keys(unresolved), external.Target.Compare) {
			for name := range targets[target] {
				key := fsm.Key{Namespace: target.Namespace, Name: name}
				x.unresolved[key] = append(x.unresolved[key], target)
			}
		}
	}
	return x
}

// Unresolved returns the external hosts of sites for which some node finds no address.
func Unresolved(v fsm.View) map[external.Target]bool {
	all := map[external.Target]bool{}
	for _, n := range sitefeed.Selected(v) {
		for _, t := range feed.ReportOf(n).External.Unresolved {
			all[t] = true
		}
	}
	return all
}

// Serves reports whether the Ingress has one of Holt's classes.
func (x *Examiner) Serves(in *networkingv1.Ingress) bool { return x.classes.Serves(in) }

// Explain examines an Ingress of the view.
func (x *Examiner) Explain(in *networkingv1.Ingress, now time.Time) Explanation {
	e := Explanation{UserFiles: map[string][]byte{}}
	if !x.Serves(in) {
		e.add(Finding{Topic: "class"}, classProblem(x.classes, ingress.ClassOf(in)), "set spec.ingressClassName to "+ingress.Class)
		return e
	}

	e.Hosts = ingress.Hosts(in)
	e.Port = portOf(in)
	for _, p := range x.problems[in] {
		e.add(Finding{Topic: holtapi.TopicRoutes, Rival: p.Rival, Partial: p.IsWarning()}, p.Cause, cmp.Or(p.Next, "correct the Ingress"))
	}
	for _, t := range x.unresolved[fsm.Key{Namespace: in.Namespace, Name: in.Name}] {
		next := "correct the name, or add it to the DNS that the nodes use"
		if t.Kind == external.AuthURL {
			next += "; for a Service, use NAME.NAMESPACE.svc.cluster.local"
		}
		e.add(Finding{Topic: "endpoints"}, fmt.Sprintf("the %s %s does not resolve on the nodes", t.Kind, t.Host), next)
	}
	for _, rule := range ingress.Rules(in, sitefeed.Lookup(x.view)) {
		e.checkRule(x.view, rule)
	}
	if x.nodes[e.Port] == nil {
		x.nodes[e.Port] = explainNodes(x.view, e.Port)
	}
	e.Findings = append(e.Findings, x.nodes[e.Port].Findings...)
	e.Addresses = x.nodes[e.Port].Addresses
	e.checkCertificates(x.view, in, now)
	return e
}

func classProblem(classes ingress.Classes, name string) string {
	if name == "" {
		return "the Ingress has no class, and \"holt\" is not the only default class"
	}
	for _, c := range classes {
		if c.Name == name {
			return fmt.Sprintf("the class %s belongs to the controller %s", name, c.Spec.Controller)
		}
	}
	return fmt.Sprintf("the class %s does not exist", name)
}

func alwaysAnswers(s *routing.Snippet) bool {
	return slices.ContainsFunc(s.Steps, func(step routing.Step) bool { return step.If == nil && step.Answer != nil })
}

// checkRule collects the Services and the password file that a rule depends on.
func (e *Explanation) checkRule(v fsm.View, rule *routing.Rule) {
	var backends []routing.Backend
	if rule.Filters.Redirect == nil && !slices.ContainsFunc(rule.Snippets, alwaysAnswers) {
		backends = slices.Clone(rule.Backends)
	}
	if a := rule.ExternalAuth; a != nil && a.Backend != nil {
		backends = append(backends, *a.Backend)
	}
	for _, b := range backends {
		if b.Endpoints.Service != "" && !slices.Contains(e.Backends, b.Endpoints) {
			e.Backends = append(e.Backends, b.Endpoints)
		}
	}
	if pages := rule.ErrorPages; pages != nil {
		key := pages.Backend.Endpoints
		if sitefeed.Lookup(v).Service(key.Namespace, key.Service) == nil {
			e.add(Finding{Topic: holtapi.TopicRoutes, Partial: true}, "the Service "+key.Service+", which serves the error pages, does not exist",
				"create it, or correct the annotation default-backend")
		}
	}
	if a := rule.BasicAuth; a != nil {
		name, file := ingress.Users(a.Users, func(namespace, name string) *corev1.Secret { return sitefeed.Secret(v, namespace, name) })
		if len(file) == 0 {
			e.add(Finding{Topic: holtapi.TopicRoutes},
				"the Secret "+name+" has no users", "create it with an htpasswd file under the key "+ingress.UsersKey)
		} else {
			e.UserFiles[name] = file
		}
	}
}

// explainNodes returns the findings and the addresses that all sites at a port share.
func explainNodes(v fsm.View, sitePort uint16) *Explanation {
	e := &Explanation{}
	nodes := sitefeed.Selected(v)
	if len(nodes) == 0 {
		e.add(Finding{Topic: holtapi.TopicNodes}, "no ready node serves sites",
			"run kubectl get nodes, and check that a ready node matches the node-selector setting in the ConfigMap "+feed.SettingsNamespace+"/"+feed.SettingsName)
	}
	for _, n := range nodes {
		report := feed.ReportOf(n)
		if slices.Contains(report.Ports, sitePort) {
			e.Addresses = append(e.Addresses, sitefeed.NodeAddresses(n)...)
		} else if report.Blocked[sitePort] == "" && len(e.Findings) < maxNodeFindings {
			cause := fmt.Sprintf("the node %s has not reported that it listens on port %d", n.Name, sitePort)
			e.add(Finding{Topic: holtapi.TopicNodes, ResolvesItself: true}, cause, "wait a moment; if this persists, check the logs of the node's agent")
		}
		for _, port := range slices.Sorted(maps.Keys(report.Blocked)) {
			if (port == ports.HTTP || port == sitePort) && len(e.Findings) < maxNodeFindings {
				cause := fmt.Sprintf("port %d is blocked on the node %s: %s", port, n.Name, report.Blocked[port])
				rival := problem.RivalIn(report.Blocked[port])
				e.add(Finding{Topic: "port", Rival: rival}, cause, "free the port, or stop serving Ingresses and Gateways from that node")
			}
		}
	}
	for i := range e.Findings {
		e.Findings[i].Partial = len(e.Addresses) > 0
	}
	return e
}
