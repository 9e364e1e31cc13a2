package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/sites/ingress"
)

const (
	// issueTime is how long a CA may take before a missing certificate is a fault.
	issueTime = 2 * time.Minute
	// maxAddresses bounds the lines for one port, because every node may serve it.
	maxAddresses = 3
)

func isPublic(u object) bool {
	return is(u, ingressKind, gatewayKind, routeKind) || is(u, serviceKind) && field[string](u, "spec.type") == string(corev1.ServiceTypeLoadBalancer)
}

func (r *run) public() []object {
	return slices.DeleteFunc(r.objects(), func(u object) bool { return !isPublic(u) })
}

// occupies returns the hosts or ports that an object may keep from other objects.
func occupies(u object) (all []string) {
	switch {
	case !isPublic(u):
	case is(u, ingressKind):
		return ingress.Hosts(typed[networkingv1.Ingress](u.Object))
	case is(u, routeKind):
		for _, host := range field[[]any](u, "spec.hostnames") {
			all = append(all, fmt.Sprint(host))
		}
	default:
		for _, item := range slices.Concat(field[[]any](u, "spec.ports"), field[[]any](u, "spec.listeners")) {
			port, _ := item.(map[string]any)
			all = append(all, fmt.Sprint(port["port"]))
		}
	}
	return all
}

func (r *run) awaitAddresses(ctx context.Context) error {
	pending, err := r.await(ctx, r.public(), r.observeAddress)
	if len(pending) == 0 {
		return err
	}
	for _, w := range pending {
		fmt.Fprint(r.Out, "\n", w.last.why.Text())
	}
	r.printURLs(ctx)
	return fmt.Errorf("the new version runs, but is not fully served by %s: remove the cause above, and deploy again", names(pending))
}

func (r *run) observeAddress(ctx context.Context, u object) (observation, error) {
	live, err := r.cluster.Get(ctx, u)
	if live == nil {
		return observation{}, cmp.Or(err, errors.New("it was deleted meanwhile"))
	}
	o, diagnosed := r.diagnose(ctx, live)
	hasAddress := len(loadBalancerAddresses(live)) > 0
	if is(live, serviceKind) { // a published port need not be in use
		o.ready = hasAddress
	} else {
		o.ready = diagnosed && !o.faulty && (hasAddress || !is(live, ingressKind))
	}
	for _, phrase := range []string{"ACME has not issued", "another issuer", "InvalidCertificateRef"} {
		if o.faulty && strings.Contains(o.why.Findings[0].Cause, phrase) {
			o.grace = issueTime
		}
	}
	o.faulty = !o.ready
	return o, nil
}

func loadBalancerAddresses(live object) (all []string) {
	for _, in := range typed[corev1.LoadBalancerStatus](field[map[string]any](live, "status.loadBalancer")).Ingress {
		all = append(all, cmp.Or(in.IP, in.Hostname))
	}
	return all[:min(len(all), maxAddresses)]
}

func (r *run) printURLs(ctx context.Context) {
	for _, u := range r.public() {
		var urls []string
		switch live, err := r.cluster.Get(ctx, u); {
		case live == nil:
			r.say("  the address of %s cannot be read: %v", apply.Name(u), err)
		case is(live, serviceKind):
			urls = serviceURLs(live)
		case is(live, ingressKind):
			urls = ingressURLs(live)
		case is(live, routeKind):
			urls = r.routeURLs(ctx, live)
		}
		slices.Sort(urls)
		for _, url := range slices.Compact(urls) {
			r.say("  %s  (%s)", url, apply.Name(u))
		}
	}
}

func formatURL(scheme, host string, port int32) string {
	scheme = strings.ToLower(scheme)
	return scheme + "://" + strings.TrimSuffix(net.JoinHostPort(host, fmt.Sprint(port)), map[string]string{"http": ":80", "https": ":443"}[scheme])
}

// serviceURLs guesses HTTP from the usual ports.
func serviceURLs(live object) (all []string) {
	usual := map[int32]string{80: "http", 3000: "http", 5000: "http", 8000: "http", 8080: "http", 443: "https", 8443: "https"}
	for _, p := range typed[corev1.Service](live.Object).Spec.Ports {
		scheme := string(p.Protocol)
		if p.Protocol == corev1.ProtocolTCP {
			scheme = cmp.Or(usual[p.TargetPort.IntVal], usual[p.Port], scheme)
		}
		for _, address := range loadBalancerAddresses(live) {
			all = append(all, formatURL(scheme, address, p.Port))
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
	return pattern == host || wildcard && strings.HasSuffix(host, suffix)
}

// routeURLs returns only the hosts if the user may not read the Gateway.
func (r *run) routeURLs(ctx context.Context, live object) (all []string) {
	for _, parent := range typed[gatewayv1.HTTPRoute](live.Object).Spec.ParentRefs {
		namespace := cmp.Or(string(ptr.Deref(parent.Namespace, "")), live.GetNamespace())
		stored, _ := r.cluster.Get(ctx, newObject(gatewayKind, namespace, string(parent.Name)))
		if stored == nil {
			all = append(all, occupies(live)...)
			continue
		}
		gateway := typed[gatewayv1.Gateway](stored.Object)
		for _, l := range gateway.Spec.Listeners {
			if strings.HasPrefix(string(l.Protocol), "HTTP") && ptr.Deref(parent.SectionName, l.Name) == l.Name && ptr.Deref(parent.Port, l.Port) == l.Port {
				all = append(all, listenerURLs(gateway, l, occupies(live))...)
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
