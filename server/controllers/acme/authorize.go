package acme

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"

	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// retryGrace is the time for a CA that reports an error and goes on validating.
const retryGrace = 30 * time.Second

// openChallenges are the challenges that the CA was asked to validate.
type openChallenges struct {
	since time.Time
	types map[string]string // by the URL of the authorization
}

// answerChallenges gives the order's challenges to the DNS and to all serving nodes, and then asks the CA to validate them.
func (a *attempt) answerChallenges(ctx context.Context, order acmez.Order) (open openChallenges, err error) {
	open.types = map[string]string{}
	var answers []acmechallenge.Challenge
	var proofs []txtProof
	var pending []acmez.Challenge
	for _, url := range order.Authorizations {
		authz, err := a.issuer.client.GetAuthorization(ctx, a.account, url)
		if err != nil {
			return open, err
		}
		if authz.Status != acmez.StatusPending {
			continue
		}
		host := authz.IdentifierValue()
		c, ok := a.choose(host, authz.Challenges)
		if !ok || !slices.Contains(a.hosts, host) {
			a.failed = append(a.failed, host)
			return open, lostOrder{obstacle{"Refused", fmt.Sprintf("The CA offers no usable challenge for %s.", shorten(host))}}
		}
		open.types[url] = c.Type
		if c.Type == acmez.ChallengeTypeDNS01 {
			proofs = append(proofs, txtProof{host, authz.Identifier.Value, c.DNS01KeyAuthorization()})
		} else {
			answers = append(answers, acmechallenge.Challenge{Type: c.Type, Host: host, KeyAuthorization: c.KeyAuthorization})
		}
		if c.Status == acmez.StatusPending {
			pending = append(pending, c)
		}
	}
	if len(proofs) > 0 {
		err = a.txt.publish(ctx, a.record, proofs)
	}
	if len(answers) > 0 && err == nil {
		err = a.publisher.publish(ctx, acmestate.RecordKey(a.record.Namespace, a.record.Secret).Name, answers)
	}
	if err != nil {
		return open, err
	}
	for _, c := range pending {
		if _, err := a.issuer.client.InitiateChallenge(ctx, a.account, c); err != nil {
			return open, err
		}
	}
	open.since = time.Now()
	return open, nil
}

// checkChallenges fails the order if the CA has an error for a challenge, and leaves it open (RFC 8555, 8.2).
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

// validationFailed notes the host, and the challenge, so that the next order prefers another type.
func (a *attempt) validationFailed(authz acmez.Authorization, c acmez.Challenge) obstacle {
	a.failed = append(a.failed, authz.IdentifierValue())
	advice := "Check that the DNS name points to the site's addresses, and that port 80 or 443 is open to the CA."
	if c.Type == acmez.ChallengeTypeDNS01 {
		advice = "Check that the CA sees the zone in which Holt writes, and the same CNAME of _acme-challenge."
	} else {
		a.record.FailedChallenge = c.Type
	}
	return obstacle{"ValidationFailed", fmt.Sprintf("The CA cannot validate %s: %s. %s", shorten(authz.IdentifierValue()+" by "+c.Type), describe(*c.Error), advice)}
}

// choose prefers a challenge that the CA is validating already, and then a type that did not fail last.
func (a *attempt) choose(host string, offered []acmez.Challenge) (best acmez.Challenge, ok bool) {
	kinds := a.wanted.challenges
	if a.wanted.byDNS[host] {
		kinds = []string{acmez.ChallengeTypeDNS01}
	}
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

// explainInvalid finds the host that made the order fail.
func (a *attempt) explainInvalid(ctx context.Context, order acmez.Order) error {
	why := obstacle{"Refused", fmt.Sprintf("The CA has ended the order with the status %q.", shorten(order.Status))}
	if order.Error != nil {
		why.message = fmt.Sprintf("The CA refuses the order: %s.", describe(*order.Error))
	}
	for _, url := range order.Authorizations {
		authz, err := a.issuer.client.GetAuthorization(ctx, a.account, url)
		if a.refused(err) {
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
