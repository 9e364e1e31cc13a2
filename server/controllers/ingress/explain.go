package ingress

import (
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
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

// Explanation describes why a site does not answer, as far as the translation and the nodes' reports show it.
type Explanation struct {
	whyapi.IngressExplanation
	// Backends and UserFiles are left for the caller to examine. UserFiles has the htpasswd files by Secret name.
	Backends  []routing.EndpointsKey
	UserFiles map[string][]byte
}

// add adds a finding once. kind has all fields but the message.
func (e *Explanation) add(kind whyapi.IngressFinding, format string, args ...any) {
	kind.Message = fmt.Sprintf(format, args...)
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
		e.add(whyapi.IngressFinding{Topic: "class"}, "%s: set spec.ingressClassName to %s", classProblem(x.classes, ingress.ClassOf(in)), ingress.Class)
		return e
	}

	e.Hosts = ingress.Hosts(in)
	e.Port = portOf(in)
	for _, p := range x.problems[in] {
		stillServed := p.Reason == ingress.AnnotationIgnored || p.Reason == ingress.SecretIgnored
		e.add(whyapi.IngressFinding{Topic: whyapi.TopicRoutes, Partial: stillServed}, "%s", p.Message)
	}
	for _, t := range x.unresolved[fsm.Key{Namespace: in.Namespace, Name: in.Name}] {
		next := "correct the name, or add it to the DNS that the nodes use"
		if t.Kind == external.AuthURL {
			next += "; for a Service, write NAME.NAMESPACE.svc.cluster.local"
		}
		e.add(whyapi.IngressFinding{Topic: "endpoints"}, "the %s %s does not resolve on the nodes: %s", t.Kind, t.Host, next)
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
		return "the Ingress has no class, and holt is not the only default class"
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
	if a := rule.BasicAuth; a != nil {
		name, file := ingress.Users(a.Users, func(namespace, name string) *corev1.Secret { return sitefeed.Secret(v, namespace, name) })
		if len(file) == 0 {
			e.add(whyapi.IngressFinding{Topic: whyapi.TopicRoutes},
				"the Secret %s has no users: create it with an htpasswd file under the key %s", name, ingress.UsersKey)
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
		e.add(whyapi.IngressFinding{Topic: "nodes"}, "no ready node serves sites: see kubectl get nodes, and node-selector in the ConfigMap %s/%s",
			feed.SettingsNamespace, feed.SettingsName)
	}
	for _, n := range nodes {
		report := feed.ReportOf(n)
		if slices.Contains(report.Ports, sitePort) {
			e.Addresses = append(e.Addresses, sitefeed.NodeAddresses(n)...)
		} else if report.Blocked[sitePort] == "" && len(e.Findings) < maxNodeFindings {
			e.add(whyapi.IngressFinding{Topic: "nodes", ResolvesItself: true},
				"the node %s does not report port %d: wait a moment, read its agent's log, or upgrade its agent", n.Name, sitePort)
		}
		for _, port := range slices.Sorted(maps.Keys(report.Blocked)) {
			if (port == ports.HTTP || port == sitePort) && len(e.Findings) < maxNodeFindings {
				e.add(whyapi.IngressFinding{Topic: "port"},
					"port %d is blocked on the node %s: %s: free the port, or keep sites off that node", port, n.Name, report.Blocked[port])
			}
		}
	}
	for i := range e.Findings {
		e.Findings[i].Partial = len(e.Addresses) > 0
	}
	return e
}
