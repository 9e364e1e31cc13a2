package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/cli/urls"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/ingress"
)

const (
	// certificateGrace is how long a CA may take to issue a certificate before its absence counts as an error.
	certificateGrace = 2 * time.Minute
	// acmeOrderDelay is how long the leader may take to start an ACME order. Until then, a site looks as if ACME were off.
	acmeOrderDelay = 5 * time.Second
)

// isPublic reports whether an object exposes a host or a port outside the cluster.
func isPublic(u object) bool {
	isLoadBalancer := is(u, apply.Service) && field[string](u, "spec.type") == string(corev1.ServiceTypeLoadBalancer)
	return isLoadBalancer || is(u, apply.Ingress, apply.Gateway, routeKind)
}

func isNodePort(u object) bool {
	return is(u, apply.Service) && field[string](u, "spec.type") == string(corev1.ServiceTypeNodePort)
}

// hostsAndPorts returns the hosts or ports that an object holds, and that another object may therefore have to wait for.
func hostsAndPorts(u object) (all []string) {
	switch {
	case !isPublic(u):
	case is(u, apply.Ingress):
		return ingress.Hosts(typed[networkingv1.Ingress](u.Object))
	case is(u, routeKind):
		for _, host := range field[[]any](u, "spec.hostnames") {
			all = append(all, fmt.Sprint(host))
		}
	default:
		for _, port := range mapsIn(slices.Concat(field[[]any](u, "spec.ports"), field[[]any](u, "spec.listeners"))) {
			all = append(all, fmt.Sprint(port["port"]))
		}
	}
	return all
}

func (e *executor) awaitAddresses(ctx context.Context) error {
	public := slices.DeleteFunc(objectsOf(e.plan.steps()), func(u object) bool { return !isPublic(u) })
	pending, err := e.watcher.await(ctx, public, e.observeAddress)
	if err != nil || len(pending) == 0 {
		return err
	}
	for _, w := range pending {
		fmt.Fprint(e.Out, "\n", display.Diagnosis(&w.last.why))
	}
	// Some URLs may work already.
	e.printURLs(ctx, public)
	return fmt.Errorf("the new version is running, but may not be reachable through %s: fix the problem above and deploy again", names(pending))
}

func (e *executor) observeAddress(ctx context.Context, present state, u object) (observation, error) {
	live := present.get(u)
	if live == nil {
		return observation{}, errors.New("it was deleted during the deploy")
	}
	// A failed diagnosis is not an error. It leaves an Ingress or route unready, so the caller polls again.
	o, diagnosed := e.diagnose(ctx, live)
	if o.faulty && !slices.ContainsFunc(o.why.Findings, stopsSite) {
		o.faulty = false
		if slices.ContainsFunc(e.plan.steps(), func(s *step) bool { return s.object == u && s.action != leavesAlone }) {
			o.steady = acmeOrderDelay
		}
	}
	hasAddress := len(field[[]any](live, "status.loadBalancer.ingress")) > 0
	if is(live, apply.Service) { // a published port need not be in use
		isUnanswered := slices.ContainsFunc(o.why.Findings, func(f holtapi.Finding) bool { return f.Problem == problem.NoPublishedBackend })
		o.ready = hasAddress && !isUnanswered
	} else {
		o.ready = diagnosed && !o.faulty && (hasAddress || !is(live, apply.Ingress))
	}
	if o.faulty && awaitsCertificate(o.why.Findings[0]) {
		o.grace = certificateGrace
	}
	o.faulty = !o.ready
	return o, nil
}

// stopsSite reports whether a finding keeps a site from being served. A warning does not, and neither does a failed pod whose
// peers serve, or a missing certificate while ACME is off, because the site then gets a self-signed one.
func stopsSite(f holtapi.Finding) bool {
	acmeMayBeOff := f.Problem == problem.ACMEOff || f.Problem == problem.ListenerCertificateMissing
	return f.Severity == holtapi.SeverityError && !f.OthersServe && !acmeMayBeOff
}

// awaitsCertificate reports whether a finding is about a certificate that a CA may still issue.
func awaitsCertificate(f holtapi.Finding) bool {
	return f.Problem == problem.CertificatePending || f.Problem == problem.ListenerCertificateMissing
}

// printURLs prints the URLs of the public objects and node ports among the objects. It says which of them may not answer although
// their pods are ready.
func (d *Deployed) printURLs(ctx context.Context, objects []object) {
	live := d.state()
	objects = slices.DeleteFunc(slices.Clone(objects), func(u object) bool { return !isPublic(u) && !isNodePort(u) || live.get(u) == nil })
	found := make([][]string, len(objects))
	observations := make([]observation, len(objects))
	_ = together(objects, func(i int, u object) error {
		found[i] = urls.Of(ctx, d.cluster, live.get(u))
		if isPublic(u) {
			observations[i], _ = d.diagnose(ctx, live.get(u)) // a diagnosis that has failed has no findings
		}
		return nil
	})
	for i, u := range objects {
		for _, url := range found[i] {
			d.say("  %s  (%s)", url, apply.Name(u))
		}
		findings := observations[i].why.Findings
		at := slices.IndexFunc(findings, func(f holtapi.Finding) bool { return f.Problem == problem.PodNetworkBroken })
		if at >= 0 {
			d.say("Warning: %s may not answer, because the pod network of a node is broken. To see why, run: %s", apply.Name(u), findings[at].Command)
		}
	}
}
