package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/sites/ingress"
)

const (
	// issueTime is how long a CA may take before a missing certificate is a fault.
	issueTime = 2 * time.Minute
	// orderTime is how long the leader may take to begin an order. Until then a site looks as if ACME were off.
	orderTime = 5 * time.Second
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
		fmt.Fprint(r.Out, "\n", display.Diagnosis(&w.last.why))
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
	if o.faulty && !slices.ContainsFunc(o.why.Findings, stopsSite) {
		o.faulty = false
		o.steady = orderTime
	}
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

// stopsSite is false for a warning, and for a site that is served with a self-signed certificate because ACME is off.
func stopsSite(f whyapi.Finding) bool {
	return f.Severity == whyapi.Error && !strings.Contains(f.Next, "turn ACME on")
}

func loadBalancerAddresses(live object) (all []string) {
	for _, in := range typed[corev1.LoadBalancerStatus](field[map[string]any](live, "status.loadBalancer")).Ingress {
		all = append(all, cmp.Or(in.IP, in.Hostname))
	}
	return all[:min(len(all), maxAddresses)]
}
