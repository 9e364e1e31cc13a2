package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// printURLs prints the URLs of the project's public objects and node ports. If one cannot be read, it says so and
// continues with the others.
func (r *run) printURLs(ctx context.Context) {
	for _, u := range r.objects() {
		if !isPublic(u) && !isNodePort(u) {
			continue
		}
		live, err := r.cluster.Get(ctx, u)
		switch {
		case err != nil:
			r.say("  the address of %s cannot be read: %v", apply.Name(u), err)
		case live == nil:
			r.say("  %s has been deleted since it was applied", apply.Name(u))
		default:
			for _, url := range r.urlsOf(ctx, live) {
				r.say("  %s  (%s)", url, apply.Name(u))
			}
		}
	}
}

// warnOfBrokenPaths says which of the URLs may not answer although their pods are ready.
func (r *run) warnOfBrokenPaths(ctx context.Context) {
	for _, u := range r.public() {
		o, _ := r.diagnose(ctx, u) // a diagnosis that has failed has no findings
		for _, f := range o.why.Findings {
			if f.Problem == problem.PodNetworkBroken {
				r.say("Warning: %s may not answer, because the pod network of a node is broken. To see why, run: %s", apply.Name(u), f.Command)
				break
			}
		}
	}
}

func (r *run) urlsOf(ctx context.Context, live object) (urls []string) {
	switch {
	case isNodePort(live):
		urls = serviceURLs(live, r.nodeAddresses(ctx))
	case is(live, serviceKind):
		urls = serviceURLs(live, loadBalancerAddresses(live))
	case is(live, ingressKind):
		urls = ingressURLs(live)
	case is(live, routeKind):
		// If a Gateway cannot be read, this silently falls back to the route's hosts.
		urls = r.routeURLs(ctx, live)
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

func formatURL(scheme, host string, port int32) string {
	scheme = strings.ToLower(scheme)
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[scheme]
	address := net.JoinHostPort(host, fmt.Sprint(port))
	return scheme + "://" + strings.TrimSuffix(address, defaultPort)
}

// nodeAddresses returns the addresses at which clients reach some of the ready nodes. It returns a placeholder if there are none, or
// if the user may not list Nodes.
func (r *run) nodeAddresses(ctx context.Context) (all []string) {
	nodes, _ := r.cluster.List(ctx, nodeKind, "")
	for _, live := range nodes {
		node := typed[corev1.Node](live.Object)
		if published := nodenet.PublishedAddrs(node); len(published) > 0 && podrules.NodeReady(node) {
			all = append(all, published[0].String())
		}
	}
	if len(all) == 0 {
		return []string{"NODE-ADDRESS"}
	}
	return all[:min(len(all), maxAddresses)]
}

// serviceURLs returns the URLs of a LoadBalancer or NodePort Service. It assumes HTTP or HTTPS on their usual ports.
func serviceURLs(live object, addresses []string) (all []string) {
	usual := map[int32]string{80: "http", 3000: "http", 5000: "http", 8000: "http", 8080: "http", 443: "https", 8443: "https"}
	for _, p := range typed[corev1.Service](live.Object).Spec.Ports {
		scheme := string(p.Protocol)
		if p.Protocol == corev1.ProtocolTCP {
			scheme = cmp.Or(usual[p.TargetPort.IntVal], usual[p.Port], scheme)
		}
		port := p.Port
		if isNodePort(live) {
			port = p.NodePort
		}
		for _, address := range addresses {
			all = append(all, formatURL(scheme, address, port))
		}
	}
	return all
}

func ingressURLs(live object) (all []string) {
	in := typed[networkingv1.Ingress](live.Object)
	hosts := ingress.Hosts(in)
	if len(hosts) == 0 {
		hosts = loadBalancerAddresses(live)
	}
	for _, host := range hosts {
		covers := func(t networkingv1.IngressTLS) bool {
			return len(t.Hosts) == 0 || slices.ContainsFunc(t.Hosts, func(pattern string) bool { return matchesHost(pattern, host) })
		}
		if slices.ContainsFunc(in.Spec.TLS, covers) {
			all = append(all, formatURL("https", host, 443))
		} else {
			all = append(all, formatURL("http", host, 80))
		}
	}
	return all
}

func matchesHost(pattern, host string) bool {
	suffix, wildcard := strings.CutPrefix(pattern, "*")
	return pattern == host || (wildcard && strings.HasSuffix(host, suffix))
}

// routeURLs returns the URLs of an HTTPRoute, or only its hosts if the Gateway cannot be read.
func (r *run) routeURLs(ctx context.Context, live object) (all []string) {
	for _, parent := range typed[gatewayv1.HTTPRoute](live.Object).Spec.ParentRefs {
		namespace := cmp.Or(string(ptr.Deref(parent.Namespace, "")), live.GetNamespace())
		stored, _ := r.cluster.Get(ctx, newObject(gatewayKind, namespace, string(parent.Name)))
		if stored == nil {
			all = append(all, hostsAndPorts(live)...)
			continue
		}
		gateway := typed[gatewayv1.Gateway](stored.Object)
		for _, l := range gateway.Spec.Listeners {
			attached := ptr.Deref(parent.SectionName, l.Name) == l.Name && ptr.Deref(parent.Port, l.Port) == l.Port
			if attached && strings.HasPrefix(string(l.Protocol), "HTTP") {
				all = append(all, listenerURLs(gateway, l, hostsAndPorts(live))...)
			}
		}
	}
	return all
}

func listenerURLs(gateway *gatewayv1.Gateway, l gatewayv1.Listener, hosts []string) (all []string) {
	switch {
	case len(hosts) > 0:
	case l.Hostname != nil:
		hosts = []string{string(*l.Hostname)}
	case len(gateway.Status.Addresses) > 0:
		hosts = []string{gateway.Status.Addresses[0].Value}
	}
	for _, host := range hosts {
		if matchesHost(string(ptr.Deref(l.Hostname, "*")), host) {
			all = append(all, formatURL(string(l.Protocol), host, l.Port))
		}
	}
	return all
}
