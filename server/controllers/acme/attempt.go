package acme

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"

	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const (
	// attemptTimeout keeps one attempt from occupying its slot indefinitely. The next attempt resumes the order.
	attemptTimeout = 5 * time.Minute
	// checkInterval is the time between two requests for the renewal window, unless the CA asks for another.
	checkInterval = 6 * time.Hour
	maxMessage    = 600
)

// attempt carries out one decision. While it runs, it is the only writer of its record.
type attempt struct {
	issuer    *issuer
	publisher *publisher
	txt       *txtRecords
	wanted    *wanted
	current   certificate
	record    acmestate.Record
	// hosts are the hosts to order a certificate for. If it is nil, the attempt only asks for the renewal window.
	hosts []string

	account acmez.Account
	reply   reply
	// failed are the hosts whose validation has failed.
	failed []string
	// hidden has the names that a host's TXT record would take off the DNS, for the hosts that avoid DNS-01 for that reason.
	hidden map[string][]string
}

// run makes the attempt and stores its outcome in the record. A failed attempt is an outcome too, so run only returns an
// error if it cannot store the record, or cannot forget an account that the CA does not know.
func (a *attempt) run(ctx context.Context) error {
	attemptCtx, cancel := context.WithTimeout(withReply(ctx, &a.reply), attemptTimeout)
	defer cancel()
	var err error
	if a.hosts == nil {
		info, _ := a.issuer.client.GetRenewalInfo(attemptCtx, a.current.leaf) // on failure, schedule keeps the current window
		a.schedule(a.current.leaf, info, time.Now())
	} else {
		err = a.obtain(attemptCtx)
	}
	// The attempt was canceled, so its error says nothing about the CA and is not recorded.
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		a.noteFailure(err, time.Now())
	}
	storeErr := a.issuer.secrets.putRecord(ctx, a.record)
	// If the CA does not know the account, forget it even if the record was not stored, so that the next attempt registers.
	if problemOf(err).Type == acmez.ProblemTypeAccountDoesNotExist {
		return errors.Join(storeErr, a.issuer.forgetAccount(ctx, a.account.Location))
	}
	return storeErr
}

// schedule records the CA's renewal window, and when to ask for it again. The renewal time only changes when the window
// does, and it always leaves at least a tenth of the certificate's lifetime.
func (a *attempt) schedule(leaf *x509.Certificate, info acmez.RenewalInfo, now time.Time) {
	r := &a.record.Renewal
	window := info.SuggestedWindow
	if info.HasWindow() && (!window.Start.Equal(r.Start) || !window.End.Equal(r.End)) {
		r.Start = window.Start
		r.End = window.End
		r.At = earliest(info.SelectedTime, lastPart(leaf, 10))
	}
	delay := checkInterval
	if info.RetryAfter != nil {
		delay = min(max(info.RetryAfter.Sub(now), time.Minute), 24*time.Hour)
	}
	r.CheckAt = now.Add(delay)
	r.Input = inputHash(a.wanted, a.issuer.settings)
}

// lostOrder is the error for an order that has failed permanently and cannot be resumed.
type lostOrder struct{ why obstacle }

func (l lostOrder) Error() string { return l.why.message }

// rejected reports whether the CA has rejected the request itself, in which case retrying soon is pointless.
func (a *attempt) rejected(err error) bool {
	clientError := a.reply.status >= http.StatusBadRequest && a.reply.status < http.StatusInternalServerError
	return err != nil && clientError && !a.rateLimited(err) && problemOf(err).Type != acmez.ProblemTypeBadNonce
}

func (a *attempt) rateLimited(err error) bool {
	return a.reply.rateLimited() || problemOf(err).Type == acmez.ProblemTypeRateLimited
}

// noteFailure stores a failure in the record, where it sets the condition's message and the backoff.
func (a *attempt) noteFailure(err error, now time.Time) {
	f := &a.record.Failure
	s := a.issuer.settings
	var why obstacle
	var lost lostOrder
	countsAsRefusal := true
	switch {
	case errors.As(err, &lost):
		why = lost.why
		a.record.Order = acmestate.Order{}
	case errors.As(err, &why):
		countsAsRefusal = false
	case a.rateLimited(err):
		why = obstacle{"RateLimited", fmt.Sprintf("The CA is rate limiting requests: %s.", describe(err))}
		countsAsRefusal = a.reply.retryAfter.IsZero()
	case a.rejected(err) && a.account.Location == "":
		why = obstacle{"AccountRefused", fmt.Sprintf("The CA rejected the account: %s. Check the Secret kube-system/%s.",
			describe(err), acmestate.SettingsName)}
	case a.rejected(err):
		why = obstacle{"Refused", fmt.Sprintf("The CA rejected the order: %s.", describe(err))}
	default:
		why = obstacle{"CAUnavailable", fmt.Sprintf("The request to the CA failed: %s. Check that the servers can reach the CA.",
			describe(err))}
		countsAsRefusal = false
	}

	f.Errors++
	if countsAsRefusal {
		f.Refusals++
		f.Errors = 0
	}
	f.Reason = why.reason
	f.Message = why.message
	f.At = now
	f.RetryAfter = time.Time{}
	f.Hosts = a.failingHosts(err)
	f.Input = inputHash(a.wanted, s)
	f.Subject = subjectHash(s.Directory, a.hosts)
	if a.rateLimited(err) || errors.Is(err, context.DeadlineExceeded) {
		f.RetryAfter = a.reply.retryAfter
	}
}

// failingHosts returns the hosts that are to blame for a failure. A host that was blamed earlier stays on the list if
// this order left it out, or if this failure blames no particular host.
func (a *attempt) failingHosts(err error) []string {
	blamed := slices.Clone(a.failed)
	if e, ok := errors.AsType[hostError](err); ok {
		blamed = append(blamed, e.host)
	}
	for _, sub := range problemOf(err).Subproblems {
		blamed = append(blamed, sub.Identifier.Value)
	}
	before := a.record.Failure.Hosts
	return slices.DeleteFunc(slices.Clone(a.wanted.hosts), func(host string) bool {
		untried := len(blamed) == 0 || !slices.Contains(a.hosts, host)
		stillFailing := untried && slices.Contains(before, host)
		return !slices.Contains(blamed, host) && !stillFailing
	})
}

// problemOf returns the CA's problem document in err, or the zero Problem.
func problemOf(err error) acmez.Problem {
	p, _ := errors.AsType[acmez.Problem](err)
	return p
}

// describe returns the CA's own words if err has them.
func describe(err error) string {
	p := problemOf(err)
	for _, sub := range p.Subproblems {
		p.Detail += "; " + sub.Identifier.Value + ": " + sub.Detail
	}
	return strings.TrimSuffix(shorten(cmp.Or(p.Detail, err.Error())), ".")
}

// shorten makes text from outside fit into one line of a terminal or an Event.
func shorten(text string) string {
	return plaintext.WithoutControls(plaintext.Clip(text, maxMessage, "…"))
}
