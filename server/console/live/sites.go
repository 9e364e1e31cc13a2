package live

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

// newSiteGrace is how long controllers and nodes may take to serve a new site. Its errors are warnings until then.
const newSiteGrace = 2 * time.Second

// appHost is a host that leads to an app, by an Ingress or a route.
type appHost struct {
	name  string
	route fsm.Key
}

// siteTable computes the sites, load balancers and certificates. Its keys are namespaces.
// A change of endpoints needs no new translation, and examines only the objects that lack endpoints or have a problem.
type siteTable struct {
	*run
	namespaces   map[string]*siteNamespace
	certificates map[fsm.Key]overview.Certificate
	// users has the namespaces whose sites or load balancers use a Service.
	users    map[fsm.Key][]string
	selector *summary.Selector // of the pass
}

// siteNamespace is a namespace's part of the translation.
type siteNamespace struct {
	hosts            []*summary.Host
	objects, secrets []fsm.Key
	// paths are by object. A load balancer has a path to itself.
	paths map[fsm.Key][]summary.Path
	// clean has the objects whose last examination found nothing.
	clean map[fsm.Key]bool
}

func (r *run) siteSource() *source {
	t := &siteTable{run: r}
	reported := r.report.changes()
	resources := append([]string{summary.EndpointSlices, "services", "secrets", nodes, "networkpolicies.networking.k8s.io",
		ingress.ClassResource, gateway.Classes, gateway.Gateways, gateway.Grants}, summary.RouteResources...)
	return &source{resources: resources, maxDelay: time.Second, compute: t.compute, mark: func(p *pass) {
		t.selector = summary.NewSelector(p.View)
		all := reported() || p.complete // each report brings new probes, and covers the resources that are not watched
		for _, e := range p.events {
			all = all || e.Object.Resource != summary.EndpointSlices
			service := fsm.Key{Resource: "services", Namespace: e.Object.Namespace, Name: e.Object.Value.GetLabels()[discoveryv1.LabelServiceName]}
			for _, namespace := range t.users[service] {
				p.dirty[fsm.Key{Namespace: namespace}] = true
			}
		}
		if all {
			t.translate(p)
		}
		if len(p.dirty) > 0 {
			t.publishHosts()
		}
	}}
}

func (t *siteTable) translate(p *pass) {
	for name := range t.namespaces {
		p.dirty[fsm.Key{Namespace: name}] = true
	}
	t.namespaces = map[string]*siteNamespace{}
	t.certificates = map[fsm.Key]overview.Certificate{}
	t.users = map[fsm.Key][]string{}
	for _, h := range summary.Hosts(t.Listeners(p.View)) {
		n := t.namespace(p, h.Namespace)
		n.hosts = append(n.hosts, h)
		for _, path := range h.Paths {
			t.addPath(n, path)
		}
	}
	for _, o := range append(overview.LoadBalancers(p.View), overview.Sites(p.View)...) {
		n := t.namespace(p, o.Namespace)
		n.objects = append(n.objects, o.Key)
		if o.Resource == "services" {
			t.addPath(n, summary.Path{Object: o.Key, Service: o.Key})
		}
	}
	in := overview.Input{View: p.View, Sites: t.Sites, Now: p.Now}
	for _, key := range overview.CertificateSecrets(in) {
		n := t.namespace(p, key.Namespace)
		n.secrets = append(n.secrets, key)
		t.certificates[key] = overview.CheckCertificate(in, key)
	}
}

// namespace adds a namespace to the translation, and marks it.
func (t *siteTable) namespace(p *pass, name string) *siteNamespace {
	if t.namespaces[name] == nil {
		t.namespaces[name] = &siteNamespace{paths: map[fsm.Key][]summary.Path{}, clean: map[fsm.Key]bool{}}
		p.dirty[fsm.Key{Namespace: name}] = true
	}
	return t.namespaces[name]
}

func (t *siteTable) addPath(n *siteNamespace, path summary.Path) {
	if path.Service.Name != "" {
		n.paths[path.Object] = append(n.paths[path.Object], path)
		t.users[path.Service] = slices.Compact(append(t.users[path.Service], path.Object.Namespace))
	}
}

// publishHosts passes the hosts to the source of apps.
func (t *siteTable) publishHosts() {
	all := map[fsm.Key][]appHost{}
	for _, name := range slices.Sorted(maps.Keys(t.namespaces)) {
		for _, h := range t.namespaces[name].hosts {
			for _, path := range h.Paths {
				for _, app := range t.selector.Apps(path.Service) {
					all[app] = append(all[app], appHost{h.Name, path.Object})
				}
			}
		}
	}
	if !maps.EqualFunc(all, t.hosts.get(), slices.Equal) {
		t.hosts.Store(&all)
	}
}

// diagnoses has the objects with findings.
type diagnoses map[fsm.Key]variants[*holtapi.Diagnosis]

func (t *siteTable) compute(p *pass, key fsm.Key) (again time.Time) {
	n := t.namespaces[key.Namespace]
	if n == nil {
		return again
	}
	found := diagnoses{}
	listed := map[appCause]bool{}
	unserved := func(path summary.Path) bool { return path.Endpoints(p.View) == 0 && !path.IsAsleep(p.View) }
	for _, key := range n.objects {
		o, exists := p.View.Get(key)
		stillClean := exists && n.clean[key] && !slices.ContainsFunc(n.paths[key], unserved)
		if !exists || stillClean {
			continue
		}
		found[key] = p.examine(o)
		n.clean[key] = len(found[key]) == 0
		if !n.clean[key] {
			t.problem(p, o, found[key], listed)
			again = p.recheck
		}
	}
	readers := map[fsm.Key]fsm.Key{} // the certificate of a site belongs to its Ingress
	for _, h := range n.hosts {
		own := h.Paths[0].Object
		if i := slices.IndexFunc(h.Paths, func(path summary.Path) bool { return path.Object.Resource == ingress.Resource }); i >= 0 {
			own = h.Paths[i].Object
			readers[h.Certificate] = own
		}
		add(p, itemID{ofSites, h.Namespace + "/" + h.Name}, h.Namespace, false,
			byTier(own, func(may rights.May) *summary.Site { return t.site(p.View, h, found, may) }))
	}
	for i, secret := range n.secrets {
		if problem := t.certificates[secret].Problem; problem != nil {
			suffix := ""
			if problem.Object != diagnosis.Label(secret) { // all invalid names have one label
				suffix = fmt.Sprint("#", i)
			}
			p.addProblem(suffix, only(cmp.Or(readers[secret], secret), summary.Reported(*problem)))
		}
	}
	return again
}

type appCause struct {
	app   fsm.Key
	cause string
}

// problem adds an object's first finding that is not listed for its app already.
func (t *siteTable) problem(p *pass, o *fsm.Object, found variants[*holtapi.Diagnosis], listed map[appCause]bool) {
	for _, f := range found[0].value.Findings {
		if f.Related {
			continue
		}
		key := t.appOf(o.Key, f)
		if app, known := p.View.Get(key); known {
			if listed[appCause{key, f.Cause}] {
				continue
			}
			if f.OfPods && apps.StatusOf(p.View, app, p.Now).Health.Faulty() {
				continue // the app reports the problem of its pods itself
			}
			listed[appCause{key, f.Cause}] = true
		}
		p.addProblem("", byTier(o.Key, func(may rights.May) *summary.Problem {
			d := found.pick(may)
			if d == nil {
				return nil
			}
			same := slices.IndexFunc(d.Findings, func(visible holtapi.Finding) bool { return visible.Reason() == f.Reason() })
			problem := summary.ProblemOf(d, d.Findings[max(same, 0)], summary.VisibleID(key, may))
			if f.OfPods || p.Now.Sub(o.Value.GetCreationTimestamp().Time) < newSiteGrace {
				problem.Severity = holtapi.SeverityWarning
				problem.Level = holtapi.LevelProgressing
			}
			return problem
		}))
		return
	}
}

// appOf returns the only app that a finding concerns, or the zero key.
func (t *siteTable) appOf(object fsm.Key, f holtapi.Finding) fsm.Key {
	var all []fsm.Key
	for _, path := range t.namespaces[object.Namespace].paths[object] {
		if path.Concerns(f) {
			all = append(all, t.selector.App(path.Service))
		}
	}
	all = slices.Compact(all)
	if len(all) != 1 {
		return fsm.Key{}
	}
	return all[0]
}

func (t *siteTable) site(v fsm.View, h *summary.Host, found diagnoses, may rights.May) *summary.Site {
	certificate := t.certificates[h.Certificate]
	out := &summary.Site{URL: h.URL, CertificateExpires: certificate.Expires}
	for _, path := range h.Paths {
		if !may("get", path.Object) {
			continue
		}
		route := summary.Route{Object: diagnosis.Label(path.Object), Path: path.Text, Label: ingress.PlainPath(path.Text)}
		// The route itself names its Service, and any visitor sees whether that has endpoints.
		if path.Service.Name != "" && (path.Service.Namespace == h.Namespace || may("get", path.Service)) {
			route.Service = path.Service.Name
			route.Endpoints = path.Endpoints(v)
			route.Asleep = path.IsAsleep(v)
			route.App = summary.VisibleID(t.selector.App(path.Service), may)
		}
		out.Routes = append(out.Routes, route)
		out.Problem = cmp.Or(out.Problem, summary.FirstError(found[path.Object].pick(may), path.Concerns))
	}
	if out.Problem == "" && h.Certificate.Name != "" && certificate.Expires.IsZero() {
		out.Problem = "no valid certificate"
		if certificate.Problem != nil && h.Certificate.Namespace == h.Namespace {
			out.Problem = certificate.Problem.Reason
		}
	}
	return out
}
