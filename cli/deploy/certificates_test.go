package deploy

import (
	"context"
	"testing"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
)

func TestAFindingsProblemDecidesHowASiteIsAwaited(t *testing.T) {
	type treatment struct{ stopsSite, awaitsCertificate bool }
	for reason, want := range map[problem.Reason]treatment{
		problem.CertificatePending:         {stopsSite: true, awaitsCertificate: true},
		problem.ACMEOff:                    {},
		problem.ListenerCertificateMissing: {awaitsCertificate: true},
		"":                                 {stopsSite: true},
	} {
		f := holtapi.Finding{Severity: holtapi.SeverityError, Problem: reason}
		got := treatment{stopsSite(f), awaitsCertificate(f)}
		if got != want {
			t.Errorf("%q: got %+v, want %+v", reason, got, want)
		}
	}
}

func TestAHostDoesNotLoseTheCertificateThatAUserHasGivenIt(t *testing.T) {
	const (
		own    = "{apiVersion: v1, kind: Secret, metadata: {name: web-tls, namespace: shop}}"
		issued = "{apiVersion: v1, kind: Secret, metadata: {name: web-tls, namespace: shop, annotations: {holt.dev/acme-fingerprint: a}}}"
		next   = "{apiVersion: v1, kind: Secret, metadata: {name: front-tls, namespace: shop}}"
	)
	check := func(secrets ...string) error {
		s := serving(t, webAndWorker)
		for _, text := range secrets {
			s.objects[keyOf(parse(t, text))] = parse(t, text)
		}
		get := func(_ context.Context, u object) (object, error) { return s.objects[keyOf(u)], nil }
		return s.planOf(edited(webAndWorker, "  web:", "  front:")).checkCertificates(t.Context(), get)
	}
	expect(t, check(own), "shop.test would lose its certificate", "shop/front-tls")
	expect(t, []error{check(), check(issued), check(own, next)}, "[<nil> <nil> <nil>]")
}
