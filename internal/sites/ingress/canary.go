package ingress

import (
	"regexp"

	"github.com/holt-project/holt/internal/sites/routing"
)

const maxWeight = 1_000_000

// canary says which requests of another Ingress's path go to this Ingress's backend.
type canary struct {
	header, value, pattern, cookie string
	weight, total                  int
}

func readCanary(a *annotations) *canary {
	c := &canary{
		header:  a.text("canary-by-header"),
		value:   a.text("canary-by-header-value"),
		pattern: a.text("canary-by-header-pattern"),
		cookie:  a.text("canary-by-cookie"),
		total:   a.number("canary-weight-total", 100, 1, maxWeight),
	}
	// As in ingress-nginx, a weight above the total sends all requests to the canary.
	c.weight = min(a.number("canary-weight", 0, 0, maxWeight), c.total)
	if !a.boolean("canary", false) {
		return nil
	}
	// An invalid pattern turns off routing by header. The cookie and the weight still apply.
	if _, err := regexp.Compile(c.pattern); err != nil {
		a.ignore("canary-by-header-pattern", err.Error())
		c.header = ""
	}
	return c
}

// split returns the rules that replace main: by header, then by cookie, then by weight. All keep main's settings.
func (c *canary) split(main *routing.Rule, to routing.EndpointsKey) []*routing.Rule {
	stable := main.Backends[0]
	canaryBackend := main.Backends[0]
	canaryBackend.Endpoints = to
	canaryBackend.Canary = true
	standby := stable
	standby.Weight = 0
	var rules []*routing.Rule
	add := func(headers, cookies []routing.ValueMatch, backends ...routing.Backend) {
		rule := *main
		rule.Match.Headers = headers
		rule.Match.Cookies = cookies
		rule.Backends = backends
		rules = append(rules, &rule)
	}
	is := func(name, value string) []routing.ValueMatch { return []routing.ValueMatch{{Name: name, Value: value}} }
	switch {
	case c.header == "":
	case c.value != "":
		add(is(c.header, c.value), nil, standby, canaryBackend)
	case c.pattern != "":
		add([]routing.ValueMatch{{Name: c.header, Value: c.pattern, Regex: true}}, nil, standby, canaryBackend)
	default:
		add(is(c.header, "always"), nil, standby, canaryBackend)
		add(is(c.header, "never"), nil, stable)
	}
	if c.cookie != "" {
		add(nil, is(c.cookie, "always"), standby, canaryBackend)
		add(nil, is(c.cookie, "never"), stable)
	}
	stable.Weight = int32(c.total - c.weight)
	canaryBackend.Weight = int32(c.weight)
	add(nil, nil, stable, canaryBackend)
	return rules
}
