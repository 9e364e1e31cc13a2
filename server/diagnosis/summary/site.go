package summary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// EndpointSlices is their resource in the store.
const EndpointSlices = "endpointslices.discovery.k8s.io"

// RouteResources are the resources whose objects have paths.
var RouteResources = []string{ingress.Resource, gateway.HTTPRoutes, gateway.GRPCRoutes, gateway.TLSRoutes}

// Host has one namespace's paths for a host name. The name is * for the rules without a host.
type Host struct {
	Namespace, Name string
	// URL is empty for a wildcard.
	URL string
	// Certificate is the key of a Secret, or zero.
	Certificate fsm.Key
	Paths       []Path

	secure bool
}

// Path leads from an Ingress or a route to a Service. Service has no name for a redirect, and for an invalid backend.
type Path struct {
	Object, Service fsm.Key
	Text, Port      string
}

// Hosts groups the rules that nodes serve. The result is sorted.
func Hosts(listeners []routing.Listener) []*Host {
	type hostPath struct {
		host *Host
		path Path
	}
	hosts := map[[2]string]*Host{}
	seen := map[hostPath]bool{}
	for _, l := range listeners {
		for _, served := range l.Hosts {
			for _, p := range pathsOf(served.Rules) {
				key := [2]string{p.Object.Namespace, cmp.Or(served.Name, l.Hostname, "*")}
				if hosts[key] == nil {
					hosts[key] = &Host{Namespace: key[0], Name: key[1]}
				}
				h := hosts[key]
				h.listen(l, served)
				if !seen[hostPath{h, p}] {
					seen[hostPath{h, p}] = true
					h.Paths = append(h.Paths, p)
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(hosts), func(a, b *Host) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
}

func pathsOf(rules []*routing.Rule) (all []Path) {
	for _, rule := range rules {
		kind, _ := holtapi.DiagnosedKindNamed(rule.Source.Kind)
		p := Path{Object: fsm.Key{Resource: kind.Resource, Namespace: rule.Source.Namespace, Name: rule.Source.Name}, Text: rule.Match.Path}
		if len(rule.Backends) == 0 {
			all = append(all, p)
		}
		for _, b := range rule.Backends {
			p.Service = fsm.Key{Resource: "services", Namespace: b.Endpoints.Namespace, Name: b.Endpoints.Service}
			p.Port = b.Endpoints.Port
			all = append(all, p)
		}
	}
	return all
}

// listen takes the URL of the first listener with a certificate, or else of the first plain listener.
func (h *Host) listen(l routing.Listener, served routing.Host) {
	certificate := cmp.Or(cmp.Or(served.Certificates...), cmp.Or(l.Certificates...))
	scheme := "http://"
	usual := uint16(ports.HTTP)
	switch plain := l.Protocol == routing.HTTP; {
	case h.secure, plain && h.URL != "", l.Protocol == routing.HTTPS && certificate == "":
		return
	case !plain:
		scheme = "https://"
		usual = ports.HTTPS
		h.secure = true
		if namespace, name, ok := strings.Cut(certificate, "/"); ok {
			h.Certificate = fsm.Key{Resource: "secrets", Namespace: namespace, Name: name}
		}
	}
	if !strings.HasPrefix(h.Name, "*") {
		h.URL = scheme + h.Name
		if l.Port != usual {
			h.URL += fmt.Sprint(":", l.Port)
		}
	}
}

// Endpoints counts the path's ready endpoints. A pod with addresses of two families counts once.
func (p Path) Endpoints(v fsm.View) (most int) {
	o, exists := v.Get(p.Service)
	if !exists {
		return 0
	}
	port, ok := ingress.ServicePort(o.Value.(*corev1.Service), p.Port)
	counts := map[discoveryv1.AddressType]int{}
	for o := range v.ByIndex(EndpointSlices, kinds.ByService, p.Service.Namespace+"/"+p.Service.Name) {
		slice := o.Value.(*discoveryv1.EndpointSlice)
		if !ok || ingress.TargetPort(slice, port) == 0 {
			continue
		}
		for i := range slice.Endpoints {
			if ptr.Deref(slice.Endpoints[i].Conditions.Ready, true) {
				counts[slice.AddressType]++
			}
		}
		most = max(most, counts[slice.AddressType])
	}
	return most
}

// IsAsleep reports whether a request to the path would wake an app.
func (p Path) IsAsleep(v fsm.View) bool {
	o, exists := v.Get(p.Service)
	return exists && sleeping.MarkOf(v, o.Value.(*corev1.Service)).IsAsleep()
}

// Concerns reports whether a finding of the path's object affects the path. A finding about another Service does not.
func (p Path) Concerns(f holtapi.Finding) bool {
	link, _, _ := strings.Cut(cmp.Or(f.Chain...), " ")
	name, ofService := strings.CutPrefix(link, "service/")
	return !ofService || name == p.Service.Name
}

// FirstError returns the reason of the first error that keep accepts, or "". d may be nil.
func FirstError(d *holtapi.Diagnosis, keep func(holtapi.Finding) bool) string {
	for _, f := range ptr.Deref(d, holtapi.Diagnosis{}).Findings {
		if f.Severity == holtapi.SeverityError && keep(f) {
			return holtapi.WithOutput(f.Reason(), f.Output)
		}
	}
	return ""
}
