package acme

import (
	"context"
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"

	"github.com/holt-project/holt/server/controllers/acme/dns01"
)

// reasonHidesHost means that a TXT record would stop a wildcard record from resolving a host, and no other challenge works.
const reasonHidesHost = "DNSWouldHideHost"

// lastResortAt is when a failing renewal uses DNS-01 even if that hides names, because an expired certificate is the longer
// outage. It must come before plan drops the failing hosts from the certificate.
func lastResortAt(leaf *x509.Certificate) time.Time { return lastPart(leaf, 10) }

// prepareDNS01 returns the DNS-01 challenge c with its TXT record. If that record would take names off the DNS, it returns
// a challenge of another type instead, or an error if there is none.
func (a *attempt) prepareDNS01(ctx context.Context, wildcards *dns01.Wildcards, authz acmez.Authorization,
	c acmez.Challenge) (acmez.Challenge, dns01.Record, error) {
	host := authz.IdentifierValue()
	record, err := a.txt.client().Locate(ctx, authz.Identifier.Value, c.DNS01KeyAuthorization())
	if err != nil {
		return c, record, txtError(host, "DNSLookupFailed", err)
	}
	renewalHasFailed := a.covers(host) && a.record.Failure.Reason != ""
	if renewalHasFailed && !time.Now().Before(lastResortAt(a.current.leaf)) {
		return c, record, nil
	}
	hidden, err := wildcards.HiddenBy(ctx, record)
	if err != nil {
		return c, record, txtError(host, "DNSLookupFailed", err)
	}
	if len(hidden) == 0 {
		return c, record, nil
	}
	if a.hidden == nil {
		a.hidden = map[string][]string{}
	}
	a.hidden[host] = hidden
	fallback, ok := a.choose(a.wanted.fallbacks[host], authz.Challenges)
	if !ok {
		return c, record, hostError{obstacle{reasonHidesHost, a.explainHiding(host)}, host}
	}
	return fallback, dns01.Record{}, nil
}

// covers reports whether the current certificate is valid for the host.
func (a *attempt) covers(host string) bool { return len(covered(a.current.leaf, []string{host})) > 0 }

// explainHiding says why a host does not use DNS-01, and which records would let it.
func (a *attempt) explainHiding(host string) string {
	hidden := a.hidden[host]
	if len(hidden) == 0 { // an earlier attempt chose the challenge
		hidden = []string{host}
	}
	var records []string
	for _, name := range hidden {
		records = append(records, name, "*."+name)
	}
	message := fmt.Sprintf("Holt does not use DNS-01 for %s, because its TXT record would stop a wildcard DNS record from resolving %s "+
		"and the names below it. To allow DNS-01, copy that wildcard record to these names: %s.", host, hidden[0], strings.Join(records, ", "))
	if a.covers(host) {
		message += fmt.Sprintf(" Otherwise Holt uses DNS-01 anyway from %s, so that the certificate does not expire.",
			timestamp(lastResortAt(a.current.leaf)))
	}
	return message
}
