package observer_test

import (
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

// setOutcome makes each sample report total requests, of which count have the outcome.
func (w *world) setOutcome(target nodestats.Target, total uint64, outcome nodestats.Outcome, count uint64) {
	t := nodestats.Traffic{Target: target, Total: total, Outcomes: nodestats.Outcomes{outcome: count}}
	if outcome.IsFailure() {
		t.Failed = count
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.perSample = []nodestats.Traffic{t}
}

func (w *world) editSite() {
	controllertest.Edit(w.Cluster.Cluster, "shop", func(in *networkingv1.Ingress) { in.Labels = map[string]string{"edited": "yes"} })
}

func TestWhatAnOutcomeSays(t *testing.T) {
	const (
		down     = "^error down deployment/shop: .*"
		advisory = "^warning at-risk deployment/shop: .*"
		ofRoute  = `[^|]*\| [^|]*(\| ingress/shop [^|]*)?$` // no log follows the next step
	)
	for name, test := range map[string]struct {
		outcome     nodestats.Outcome
		count       uint64
		afterChange bool
		want        string
	}{
		"the program's own error":     {"503", 9, false, down + "the program answered .* with the status 503, and Holt does not know why.*last words"},
		"a timeout":                   {nodestats.Timeout, 9, false, down + "status 504, because the program did not answer .*proxy-read-timeout.*last words"},
		"a broken body":               {nodestats.BrokenBody, 9, false, down + "were not served, because the program's responses broke off .*last words"},
		"gRPC errors":                 {nodestats.GRPCFailed, 9, false, down + "were not served, because the program ended the gRPC calls .*last words"},
		"the wrong protocol":          {nodestats.TLSFailed, 9, false, down + "handshake with the program failed .*backend-protocol"},
		"the proxy's 503":             {nodestats.NoEndpoint, 9, false, down + "status 503, because the Service had no ready endpoint" + ofRoute},
		"a rate limit":                {nodestats.RateLimited, 3, false, "^error degraded .*exceed the route's rate limit" + ofRoute},
		"a redirect loop":             {nodestats.RedirectLoop, 9, false, down + "redirects each URL to itself .*X-Forwarded-Proto"},
		"a 403 for everyone":          {"403", 9, false, advisory + `all requests to shop.test/ get the status 403.*\(advisory\)$`},
		"a 403 for some":              {"403", 8, true, ""},
		"a new list of addresses":     {nodestats.SourceDenied, 9, true, advisory + `does not allow the clients' addresses .* ingress/shop label edited.*\(advisory\)$`},
		"a login prompt":              {nodestats.Unauthorized, 9, false, ""},
		"a new login prompt":          {nodestats.Unauthorized, 9, true, advisory + `get the status 401.*\(advisory\)$`},
		"long polling":                {nodestats.Abandoned, 9, false, advisory + `the clients gave up .*\(advisory\)$`},
		"a hang since a change":       {nodestats.Abandoned, 9, true, down + "the clients gave up"},
		"some uploads":                {nodestats.BodyTooLarge, 1, false, advisory + `uploads to shop.test/ are rejected: .*status 413.*proxy-body-size.*\(advisory\)$`},
		"an outcome of a newer agent": {"teleported", 9, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(w *world) {
				if test.afterChange {
					w.editSite()
				}
				w.setOutcome(shopSite, 9, test.outcome, test.count)
				w.elapse(90 * time.Second)
				if test.want == "" {
					w.wantProblems()
					return
				}
				w.wantProblems(test.want)
				w.setTraffic(shopSite, 9, 0)
				w.elapse(4 * time.Minute)
				w.wantProblems()
			})
		})
	}
}

func TestRequestsThatMatchNoPathSinceAChange(t *testing.T) {
	withShop(t, func(w *world) {
		unrouted := shopSite
		unrouted.Path = nodestats.NoPath
		w.setOutcome(unrouted, 0, nodestats.NoRoute, 9)
		w.elapse(3 * time.Minute)
		w.wantProblems() // these may be crawlers
		w.editSite()
		w.elapse(70 * time.Second)
		w.wantProblems(`^warning at-risk ingress/shop: \d+ recent requests to shop.test got the status 404, because none .* label edited.*\(advisory\)$`)
		w.setTraffic(shopSite, 9, 0)
		w.elapse(90 * time.Second)
		w.wantProblems()
	})
}

func TestAHangWhereSomeClientsGetATimeout(t *testing.T) {
	withShop(t, func(w *world) {
		w.editSite()
		w.mu.Lock()
		w.perSample = []nodestats.Traffic{{Target: shopSite, Total: 4, Failed: 1, Outcomes: nodestats.Outcomes{nodestats.Abandoned: 3, nodestats.Unreachable: 1}}}
		w.mu.Unlock()
		w.elapse(70 * time.Second)
		w.wantProblems("^error down deployment/shop: .* were not served, lately because the clients gave up")
	})
}

func TestRemovingAPolicyDoesNotMoveItsProblemToTheApp(t *testing.T) {
	withShop(t, func(w *world) {
		const policies = "networkpolicies.networking.k8s.io"
		w.as("ann", func() { w.Add(policies, "default/deny", `spec: {policyTypes: [Ingress]}`) })
		w.setOutcome(shopSite, 9, nodestats.NoEndpoint, 9)
		w.elapse(time.Minute)
		w.wantProblems("^error down ingress/shop: .*networkpolicy/deny: blocks")
		deny, _ := w.Store.View().Get(keyOf(policies, "deny"))
		w.as("ann", func() { w.Remove(deny.Value) })
		w.elapse(time.Second)
		w.wantProblems()
	})
}

func TestA404DoesNotEndAnOutage(t *testing.T) {
	withShop(t, func(w *world) {
		w.setOutcome(shopSite, 20, "500", 20)
		w.elapse(3 * time.Minute)
		w.setOutcome(shopSite, 20, nodestats.NotFound, 20)
		w.elapse(time.Hour)
		w.wantProblems("^error down deployment/shop: .* get the status 404")
		w.setTraffic(shopSite, 20, 0)
		w.elapse(time.Minute)
		w.wantProblems()
	})
}
