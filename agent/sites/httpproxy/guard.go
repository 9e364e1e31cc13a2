package httpproxy

import (
	"context"
	"net/http"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

// guard is a routing.Guard that is ready for use.
type guard struct{ rules []*rule }

func compileGuard(spec *routing.Guard, certs *certificates, endpoints *endpoints) *guard {
	g := new(guard)
	for _, ruleSpec := range spec.Rules {
		g.rules = append(g.rules, compileRule(ruleSpec, certs, endpoints))
	}
	return g
}

// passGuards reports whether the request may proceed to its route. If not, it has sent the response.
func (r *request) passGuards(ctx context.Context, route *rule) bool {
	if r.origin.scheme != "https" && r.needsHTTPS(route.spec) {
		return true // the route only redirects, and a guard would ask for a password over plain HTTP
	}
	for _, g := range route.guards {
		if !r.passGuard(ctx, g) {
			return false
		}
	}
	return true
}

func (r *request) passGuard(ctx context.Context, g *guard) bool {
	for _, candidate := range g.rules {
		matches, err := r.matchesInTurn(candidate)
		if err != nil {
			r.rejectAs(nodestats.Overloaded, http.StatusServiceUnavailable, tooManyMatches)
			return false
		}
		if matches {
			repeatsRoute := candidate.spec.Source == r.route.rule.spec.Source && candidate.spec.Status == 0
			return repeatsRoute || r.passChecksOf(ctx, candidate)
		}
	}
	return true
}

// passChecksOf applies the checks of a rule that is not the request's route. Variables, authentication and error pages all
// read r.route, so it stands in for the route meanwhile.
func (r *request) passChecksOf(ctx context.Context, checks *rule) bool {
	own := r.route
	standIn := *own
	standIn.rule = checks
	r.route = &standIn
	r.filters[0] = checks.filters
	defer func() {
		r.route = own
		r.filters[0] = own.rule.filters
		r.snippets = nil
	}()
	if r.rejectIfInvalid(checks) {
		return false
	}
	done, admitted := r.admit(checks)
	if !admitted {
		return false
	}
	defer done()
	return r.authenticate(ctx, checks)
}
