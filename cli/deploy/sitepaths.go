package deploy

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// This file says where the paths of a project's sites lead.

// declaredPath is a path of an Ingress or a route, with one of its Services. An empty host stands for any.
type declaredPath struct{ host, path, service string }

func declaredPaths(site object) []declaredPath {
	if is(site, apply.Ingress) {
		return ingressPaths(typed[networkingv1.Ingress](site.Object))
	}
	return routePaths(typed[gatewayv1.HTTPRoute](site.Object))
}

func ingressPaths(in *networkingv1.Ingress) (all []declaredPath) {
	if backend := in.Spec.DefaultBackend; backend != nil && backend.Service != nil {
		all = append(all, declaredPath{path: "/", service: backend.Service.Name})
	}
	for _, rule := range in.Spec.Rules {
		if rule.HTTP == nil {
			continue
		}
		for _, path := range rule.HTTP.Paths {
			if path.Backend.Service != nil {
				all = append(all, declaredPath{rule.Host, path.Path, path.Backend.Service.Name})
			}
		}
	}
	return all
}

func routePaths(route *gatewayv1.HTTPRoute) (all []declaredPath) {
	hosts := route.Spec.Hostnames
	if len(hosts) == 0 {
		hosts = []gatewayv1.Hostname{""}
	}
	for _, rule := range route.Spec.Rules {
		for _, path := range pathsOfRule(rule) {
			for _, backend := range rule.BackendRefs {
				for _, host := range hosts {
					all = append(all, declaredPath{string(host), path, string(backend.Name)})
				}
			}
		}
	}
	return all
}

func pathsOfRule(rule gatewayv1.HTTPRouteRule) (paths []string) {
	if len(rule.Matches) == 0 {
		return []string{"/"}
	}
	for _, match := range rule.Matches {
		path := "/"
		if match.Path != nil && match.Path.Value != nil {
			path = *match.Path.Value
		}
		paths = append(paths, path)
	}
	return paths
}

func (d declaredPath) is(target nodestats.Target) bool {
	isSamePath := strings.TrimSuffix(d.path, "/") == strings.TrimSuffix(ingress.PlainPath(target.Path), "/")
	return isSamePath && (d.host == "" || d.host == target.Host)
}

// leadsTo reports whether a path of a site has the workload as its backend.
func (d declaredPath) leadsTo(workload, site object, live state) bool {
	service := live.objects[key{apply.Service, site.GetNamespace(), d.service}]
	return service != nil && selects(service, workload)
}

func isSiteOf(site object, target nodestats.Target) bool {
	return site.GetKind() == target.Kind && site.GetNamespace() == target.Namespace && site.GetName() == target.Name
}

// declaredBefore reports whether any site had a host and path when the plan was made.
func (p *planner) declaredBefore(target nodestats.Target) bool {
	return slices.ContainsFunc(p.live.members(p.project.record), func(site object) bool {
		return is(site, apply.Ingress, routeKind) && slices.ContainsFunc(declaredPaths(site), func(path declaredPath) bool { return path.is(target) })
	})
}

// requests reports whether a path gets Holt's own requests: it has not been removed, and its backend is neither exempt nor asleep.
func (s siteScope) requests(target nodestats.Target, live state) bool {
	at := slices.IndexFunc(s.sites, func(site object) bool { return isSiteOf(site, target) })
	if at < 0 || live.get(s.sites[at]) == nil {
		return false
	}
	site := live.get(s.sites[at])
	workloads := slices.Concat(live.ofKind(apply.Deployment), live.ofKind(apply.StatefulSet))
	return slices.ContainsFunc(declaredPaths(site), func(path declaredPath) bool {
		isItsService := func(u object) bool { return keyOf(u) == key{apply.Service, site.GetNamespace(), path.service} }
		isSleepingBackend := func(u object) bool { return path.leadsTo(u, site, live) && isAsleep(u) }
		return path.is(target) && slices.ContainsFunc(s.services, isItsService) && !slices.ContainsFunc(workloads, isSleepingBackend)
	})
}

// stoppingBehind names the workloads whose old pods are still stopping, and that no site leads to directly. Holt's proxy
// leaves such a pod at once, but a proxy in the project keeps using the connections that it has. The unused pods do not count.
func (s siteScope) stoppingBehind(workloads []object, live state, unused sets.Set[key]) (names []string) {
	for _, u := range workloads {
		present := live.get(u)
		isItsSite := func(site object) bool {
			return slices.ContainsFunc(declaredPaths(site), func(path declaredPath) bool { return path.leadsTo(u, site, live) })
		}
		isReachable := slices.ContainsFunc(s.services, func(service object) bool { return selects(service, u) })
		if present == nil || !isReachable || slices.ContainsFunc(s.sites, isItsSite) {
			continue
		}
		isStopping := func(pod *corev1.Pod) bool {
			return pod.DeletionTimestamp != nil && !unused.Has(key{apply.Pod, pod.Namespace, pod.Name})
		}
		if slices.ContainsFunc(live.podsOf(present), isStopping) {
			names = append(names, serviceName(u))
		}
	}
	return names
}

// changedServices returns the long-running workloads that the deploy changes.
func (p *planner) changedServices() (changed []object) {
	for _, s := range p.steps() {
		if s.changesService() {
			changed = append(changed, s.object)
		}
	}
	return changed
}
