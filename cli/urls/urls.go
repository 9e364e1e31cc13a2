package urls

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// maxAddresses limits the addresses for one port, because every node may serve it.
const maxAddresses = 3

// Of returns the URLs of a stored object, in order. Other kinds have none.
func Of(ctx context.Context, cluster *apply.Applier, live *unstructured.Unstructured) (all []string) {
	switch live.GetKind() {
	case "Service":
		service := typed[corev1.Service](live)
		addresses := loadBalancerAddresses(live)
		if service.Spec.Type == corev1.ServiceTypeNodePort {
			addresses = nodeAddresses(ctx, cluster)
		}
		all = serviceURLs(service, addresses)
	case "Ingress":
		all = ingressURLs(live)
	case "HTTPRoute":
		all = routeURLs(ctx, cluster, typed[gatewayv1.HTTPRoute](live))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func typed[T any](live *unstructured.Unstructured) *T {
	value := new(T)
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(live.Object, value) // the API has validated it
	return value
}

// loadBalancerAddresses works for an Ingress too, whose status has the same form as that of a Service.
func loadBalancerAddresses(live *unstructured.Unstructured) (all []string) {
	for _, in := range typed[corev1.Service](live).Status.LoadBalancer.Ingress {
		all = append(all, cmp.Or(in.IP, in.Hostname))
	}
	return all[:min(len(all), maxAddresses)]
}

func formatURL(scheme, host string, port int32) string {
	scheme = strings.ToLower(scheme)
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[scheme]
	address := net.JoinHostPort(host, fmt.Sprint(port))
	return scheme + "://" + strings.TrimSuffix(address, defaultPort)
}

// nodeAddresses returns the addresses at which clients reach some of the ready nodes. It returns a placeholder if there are none, or
// if the user may not list Nodes.
func nodeAddresses(ctx context.Context, cluster *apply.Applier) (all []string) {
	nodes, _ := cluster.List(ctx, schema.GroupKind{Kind: "Node"}, "")
	for _, live := range nodes {
		node := typed[corev1.Node](live)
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
func serviceURLs(service *corev1.Service, addresses []string) (all []string) {
	usual := map[int32]string{80: "http", 3000: "http", 5000: "http", 8000: "http", 8080: "http", 443: "https", 8443: "https"}
	for _, p := range service.Spec.Ports {
		scheme := string(p.Protocol)
		if p.Protocol == corev1.ProtocolTCP {
			named, _ := serviceproxy.FallbackPort(service, p.Name) // 0 unless the target is a name
			scheme = cmp.Or(usual[p.TargetPort.IntVal], usual[named], usual[p.Port], scheme)
		}
		port := p.Port
		if service.Spec.Type == corev1.ServiceTypeNodePort {
			port = p.NodePort
		}
		for _, address := range addresses {
			all = append(all, formatURL(scheme, address, port))
		}
	}
	return all
}

func ingressURLs(live *unstructured.Unstructured) (all []string) {
	in := typed[networkingv1.Ingress](live)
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
func routeURLs(ctx context.Context, cluster *apply.Applier, route *gatewayv1.HTTPRoute) (all []string) {
	var hosts []string
	for _, host := range route.Spec.Hostnames {
		hosts = append(hosts, string(host))
	}
	for _, parent := range route.Spec.ParentRefs {
		reference := &unstructured.Unstructured{}
		reference.SetGroupVersionKind(schema.GroupVersionKind{Group: gatewayv1.GroupName, Version: "v1", Kind: "Gateway"})
		reference.SetNamespace(cmp.Or(string(ptr.Deref(parent.Namespace, "")), route.Namespace))
		reference.SetName(string(parent.Name))
		stored, _ := cluster.Get(ctx, reference)
		if stored == nil {
			all = append(all, hosts...)
			continue
		}
		gateway := typed[gatewayv1.Gateway](stored)
		for _, l := range gateway.Spec.Listeners {
			attached := ptr.Deref(parent.SectionName, l.Name) == l.Name && ptr.Deref(parent.Port, l.Port) == l.Port
			if attached && strings.HasPrefix(string(l.Protocol), "HTTP") {
				all = append(all, listenerURLs(gateway, l, hosts)...)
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
