package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/htpasswd"
	sites "github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// maxShownAddresses bounds the addresses in a site's state.
const maxShownAddresses = 16

func (v visit) ingress(in *networkingv1.Ingress) {
	if v.sites == nil {
		v.sites = ingress.NewExaminer(v.View, v.HostClaims...)
	}
	v.checked("the class")
	v.state("no node serves it")
	if !v.sites.Serves(in) && len(in.Status.LoadBalancer.Ingress) > 0 {
		v.state("another controller serves it")
		v.unchecked("how the other controller serves the Ingress")
		return
	}
	if v.NoSites {
		v.d.Add(holtapi.Finding{Severity: holtapi.SeverityError, Topic: "class", Cause: "the servers run with --sites=false",
			Next: "remove the flag, or check the ingress controller that the cluster uses instead"})
		return
	}
	e := v.sites.Explain(in, v.Now)
	v.d.Hosts = e.Hosts
	v.d.Addresses = e.Addresses
	v.d.Port = e.Port
	if len(e.Addresses) > 0 {
		addresses := strings.Join(e.Addresses[:min(len(e.Addresses), maxShownAddresses)], ", ")
		if slices.ContainsFunc(e.Findings, lostToRival) {
			v.state("conflicts with an older object; the nodes listen on port %d at %s", e.Port, addresses)
		} else {
			v.state("served on port %d at %s", e.Port, addresses)
		}
	}
	for _, f := range e.Findings {
		if v.surveysCluster() && (f.Partial || f.OfSecret) { // it examines nodes and certificates separately
			continue
		}
		finding := holtapi.Finding{Severity: errorIf(!f.Partial), Topic: f.Topic, Cause: v.hideRival(f.Cause, f.Rival), Next: f.Next,
			Problem: f.Problem, ResolvesItself: f.ResolvesItself}
		if f.OfSecret || f.Topic == holtapi.TopicRoutes { // visitors may still get through
			finding.Harm = finding.Level()
		}
		if f.ResolvesItself && v.Now.Sub(apps.SpecChanged(in)) < normalStart {
			finding.Harm = holtapi.LevelProgressing
		}
		v.d.Add(finding)
	}
	if v.sites.Serves(in) {
		v.checked("annotations", "hosts", "the nodes' ports", "certificates", "the names of external hosts")
	}
	for _, name := range slices.Sorted(maps.Keys(e.UserFiles)) {
		v.at("secrets", in.Namespace, name).users(e.UserFiles[name])
	}
	for _, key := range e.Backends {
		v.backend(key, true)
	}
	if len(e.Backends) <= 1 {
		v.rateUnratedErrors(holtapi.LevelDown)
	}
}

// lostToRival reports whether the finding is about a host or a path that an older object serves instead.
func lostToRival(f ingress.Finding) bool {
	return f.Topic == holtapi.TopicRoutes && f.Rival != problem.Rival{}
}

// users reads a password file as the proxy does.
func (v visit) users(file []byte) {
	if !v.may(v.key.Resource, v.key.Namespace, v.key.Name) {
		return
	}
	v.checked("the password file")
	if _, err := htpasswd.Parse(file); err != nil {
		cause, next := problem.SplitNextStep(err)
		v.fail(cause+", so that user cannot log in", next+", and update the Secret", "")
	}
}

// backend follows a site to a Service. ofHolt is false if another controller serves the site.
func (v visit) backend(key routing.EndpointsKey, ofHolt bool) {
	v = v.at(services, key.Namespace, key.Service)
	if v.backends == nil {
		v.backends = map[fsm.Key]bool{}
	}
	v.backends[v.key] = true
	s, allowed := read[*corev1.Service](v)
	if !allowed {
		return
	}
	if s == nil {
		v.fail("does not exist", "create the Service in the namespace "+key.Namespace+", or fix its name", "")
		return
	}
	switch port, ok := sites.ServicePort(s, key.Port); {
	case !ok:
		var available []string
		for _, p := range s.Spec.Ports {
			available = append(available, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
		}
		next := "use the Service's port, not its targetPort or nodePort; the Service has " + strings.Join(available, ", ")
		if len(available) == 0 {
			next = "add the port to the Service, which has none; in a Compose project, use x-holt instead of your own Ingress"
		}
		v.fail("has no TCP port "+key.Port, next, "")
	case s.Spec.Type != corev1.ServiceTypeExternalName:
		v.withTraffic(s, v.trafficTo(s, v.root), func(v visit) {
			v.brokenPaths(s)
			v.endpoints(s, &port, ofHolt)
		})
	case ofHolt && strings.Contains(s.Spec.ExternalName+".", ".svc."):
		v.fail("is an ExternalName that points inside the cluster", "move the Ingress or route to the namespace that the ExternalName points to", "")
	default:
		v.withTraffic(s, v.trafficTo(s, v.root), func(v visit) { v.unchecked("whether %s responds", s.Spec.ExternalName) })
	}
}
