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
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// printURLs prints the URLs of the public objects and node ports among the objects. It says which of them may not answer although
// their pods are ready.
func (d *Deployed) printURLs(ctx context.Context, objects []object) {
	live := d.state()
	objects = slices.DeleteFunc(slices.Clone(objects), func(u object) bool { return !isPublic(u) && !isNodePort(u) || live.get(u) == nil })
	urls := make([][]string, len(objects))
	observations := make([]observation, len(objects))
	_ = together(objects, func(i int, u object) error {
		urls[i] = d.urlsOf(ctx, live.get(u))
		if isPublic(u) {
			observations[i], _ = d.diagnoses.of(ctx, live.get(u)) // a diagnosis that has failed has no findings
		}
		return nil
	})
	for i, u := range objects {
		for _, url := range urls[i] {
			d.say("  %s  (%s)", url, apply.Name(u))
		}
		findings := observations[i].why.Findings
		if at := slices.IndexFunc(findings, func(f holtapi.Finding) bool { return f.Problem == problem.PodNetworkBroken }); at >= 0 {
			d.say("Warning: %s may not answer, because the pod network of a node is broken. To see why, run: %s", apply.Name(u), findings[at].Command)
		}
	}
}

func (d *Deployed) urlsOf(ctx context.Context, live object) (urls []string) {
	switch {
	case isNodePort(live):
		urls = serviceURLs(live, d.nodeAddresses(ctx))
	case is(live, serviceKind):
		urls = serviceURLs(live, loadBalancerAddresses(live))
	case is(live, ingressKind):
		urls = ingressURLs(live)
	case is(live, routeKind):
		// If a Gateway cannot be read, this silently falls back to the route's hosts.
		urls = d.routeURLs(ctx, live)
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
func (d *Deployed) nodeAddresses(ctx context.Context) (all []string) {
	nodes, _ := d.cluster.List(ctx, nodeKind, "")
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
	service := typed[corev1.Service](live.Object)
	for _, p := range service.Spec.Ports {
		scheme := string(p.Protocol)
		if p.Protocol == corev1.ProtocolTCP {
			named, _ := serviceproxy.FallbackPort(service, p.Name) // 0 unless the target is a name
			scheme = cmp.Or(usual[p.TargetPort.IntVal], usual[named], usual[p.Port], scheme)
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
func (d *Deployed) routeURLs(ctx context.Context, live object) (all []string) {
	for _, parent := range typed[gatewayv1.HTTPRoute](live.Object).Spec.ParentRefs {
		namespace := cmp.Or(string(ptr.Deref(parent.Namespace, "")), live.GetNamespace())
		stored, _ := d.cluster.Get(ctx, newObject(gatewayKind, namespace, string(parent.Name)))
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
