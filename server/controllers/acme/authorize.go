package acme

import (
	"context"
	"fmt"
	"slices"

	acmez "github.com/mholt/acmez/v3/acme"

	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/server/sites/acmestate"
)

// answerChallenges gives the order's challenges to all serving nodes, and then asks the CA to validate them.
func (a *attempt) answerChallenges(ctx context.Context, order acmez.Order) error {
	var answers []acmechallenge.Challenge
	var pending []acmez.Challenge
	for _, url := range order.Authorizations {
		authz, err := a.issuer.client.GetAuthorization(ctx, a.account, url)
		if err != nil {
			return err
		}
		if authz.Status != acmez.StatusPending {
			continue
		}
		c, ok := a.choose(authz.Challenges)
		if !ok || !slices.Contains(a.hosts, authz.Identifier.Value) {
			return lostOrder{obstacle{"Refused", fmt.Sprintf("The CA offers no usable challenge for %s.", shorten(authz.Identifier.Value))}}
		}
		answers = append(answers, acmechallenge.Challenge{Type: c.Type, Host: authz.Identifier.Value, KeyAuthorization: c.KeyAuthorization})
		if c.Status == acmez.StatusPending {
			pending = append(pending, c)
		}
	}
	if len(answers) == 0 {
		return nil
	}
	if err := a.publisher.publish(ctx, acmestate.RecordKey(a.record.Namespace, a.record.Secret).Name, answers); err != nil {
		return err
	}
	for _, c := range pending {
		if _, err := a.issuer.client.InitiateChallenge(ctx, a.account, c); err != nil {
			return err
		}
	}
	return nil
}

// choose prefers a challenge that the CA is validating already, and then a type that did not fail last.
func (a *attempt) choose(offered []acmez.Challenge) (best acmez.Challenge, ok bool) {
	for _, kind := range a.wanted.challenges {
		for _, c := range offered {
			if c.Type == kind && c.Status == acmez.StatusProcessing {
				return c, true
			}
			if c.Type == kind && (!ok || best.Type == a.record.FailedChallenge) {
				best, ok = c, true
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
			if c.Error != nil {
				a.record.FailedChallenge = c.Type
				why = obstacle{"ValidationFailed", fmt.Sprintf("The CA cannot validate %s: %s. Check that the DNS name points to the site's "+
					"addresses, and that port 80 or 443 is open to the CA.", shorten(authz.Identifier.Value+" by "+c.Type), describe(*c.Error))}
			}
		}
	}
	return lostOrder{why}
}
