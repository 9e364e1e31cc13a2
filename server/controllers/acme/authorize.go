package acme

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"

	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/server/controllers/acme/dns01"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// retryGrace is how long to wait for a CA that has reported an error but is still retrying the validation.
const retryGrace = 30 * time.Second

// openChallenges are the challenges that the CA was asked to validate.
type openChallenges struct {
	since time.Time
	types map[string]string // by the URL of the authorization
}

// answerChallenges publishes the order's challenges in DNS and on all serving nodes, and then asks the CA to validate them.
// After an error, whatever it has published stays until publisher.prune and txtRecords.clean remove it.
func (a *attempt) answerChallenges(ctx context.Context, order acmez.Order) (open openChallenges, err error) {
	open.types = map[string]string{}
	var answers []acmechallenge.Challenge
	var proofs []txtProof
	var pending []acmez.Challenge
	wildcards := a.txt.client().Wildcards()
	for _, url := range order.Authorizations {
		authz, err := a.issuer.client.GetAuthorization(ctx, a.account, url)
		if err != nil {
			return open, err
		}
		if authz.Status != acmez.StatusPending {
			continue
		}
		host := authz.IdentifierValue()
		kinds := a.wanted.challenges
		if a.wanted.byDNS[host] {
			kinds = []string{acmez.ChallengeTypeDNS01}
		}
		c, ok := a.choose(kinds, authz.Challenges)
		if !ok || !slices.Contains(a.hosts, host) {
			a.failed = append(a.failed, host)
			return open, lostOrder{obstacle{"Refused", fmt.Sprintf("The CA did not offer a challenge that Holt can use for %s.", shorten(host))}}
		}
		var record dns01.Record
		if c.Type == acmez.ChallengeTypeDNS01 {
			if c, record, err = a.prepareDNS01(ctx, wildcards, authz, c); err != nil {
				return open, err
			}
		}
		open.types[url] = c.Type
		if c.Type == acmez.ChallengeTypeDNS01 {
			proofs = append(proofs, txtProof{host, record})
		} else {
			answers = append(answers, acmechallenge.Challenge{Type: c.Type, Host: host, KeyAuthorization: c.KeyAuthorization})
		}
		if c.Status == acmez.StatusPending {
			pending = append(pending, c)
		}
	}

	if len(proofs) > 0 {
		if err := a.txt.publish(ctx, a.record, proofs); err != nil {
			return open, err
		}
	}
	if len(answers) > 0 {
		recordName := acmestate.RecordKey(a.record.Namespace, a.record.Secret).Name
		if err := a.publisher.publish(ctx, recordName, answers); err != nil {
			return open, err
		}
	}

	for _, c := range pending {
		if _, err := a.issuer.client.InitiateChallenge(ctx, a.account, c); err != nil {
			return open, err
		}
	}
	open.since = time.Now()
	return open, nil
}

// checkChallenges returns a lostOrder error if the CA reports an error for a challenge but leaves the order pending, which
// RFC 8555, section 8.2 allows. If a request to the CA fails, it returns that error instead.
func (a *attempt) checkChallenges(ctx context.Context, open *openChallenges) (failed error) {
	for _, url := range slices.Sorted(maps.Keys(open.types)) {
		authz, err := a.issuer.client.GetAuthorization(ctx, a.account, url)
		if err != nil {
			return err
		}
		for _, c := range authz.Challenges {
			retrying := c.Status == acmez.StatusProcessing && time.Since(open.since) < retryGrace
			if c.Type == open.types[url] && c.Error != nil && c.Status != acmez.StatusValid && !retrying {
				failed = lostOrder{a.validationFailed(authz, c)}
			}
		}
		if authz.Status == acmez.StatusValid {
			delete(open.types, url)
		}
	}
	return failed
}

// validationFailed describes a failed validation. It also remembers the host and the type of the challenge, so that the
// next order prefers another type.
func (a *attempt) validationFailed(authz acmez.Authorization, c acmez.Challenge) obstacle {
	host := authz.IdentifierValue()
	a.failed = append(a.failed, host)
	reason := "ValidationFailed"
	advice := "Check that the DNS name points to the Ingress or Gateway, and that the CA can reach port 80 or 443."
	if c.Type == acmez.ChallengeTypeDNS01 {
		advice = "Check that the CA can query the DNS zone that Holt updates, and that it sees the same _acme-challenge CNAME as Holt."
	} else {
		a.record.FailedChallenge = c.Type
		if a.wanted.byDNS[host] {
			reason = reasonHidesHost
			advice = a.explainHiding(host)
		}
	}
	subject := shorten(host + " using " + c.Type)
	return obstacle{reason, fmt.Sprintf("The CA could not validate %s: %s. %s", subject, describe(*c.Error), advice)}
}

// choose picks an offered challenge of one of the kinds. It prefers one that the CA is already validating, and then a type
// other than the one that failed last.
func (a *attempt) choose(kinds []string, offered []acmez.Challenge) (best acmez.Challenge, ok bool) {
	for _, kind := range kinds {
		for _, c := range offered {
			if c.Type == kind && c.Status == acmez.StatusProcessing && c.Error == nil {
				return c, true
			}
			if c.Type == kind && (!ok || best.Type == a.record.FailedChallenge) {
				best = c
				ok = true
			}
		}
	}
	return best, ok
}

// explainInvalid returns the error for a failed order, and looks for the host that caused the failure.
func (a *attempt) explainInvalid(ctx context.Context, order acmez.Order) error {
	why := obstacle{"Refused", fmt.Sprintf("The CA closed the order with status %q.", shorten(order.Status))}
	if order.Error != nil {
		why.message = fmt.Sprintf("The CA rejected the order: %s.", describe(*order.Error))
	}
	for _, url := range order.Authorizations {
		authz, err := a.issuer.client.GetAuthorization(ctx, a.account, url)
		// If the CA rejects the request for one authorization, the others may still explain the failure. Any other error is
		// returned instead of lostOrder, so the order is kept for the next attempt.
		if a.rejected(err) {
			continue
		}
		if err != nil {
			return err
		}
		for _, c := range authz.Challenges {
			if c.Error != nil && authz.Status != acmez.StatusValid {
				why = a.validationFailed(authz, c)
			}
		}
	}
	return lostOrder{why}
}
