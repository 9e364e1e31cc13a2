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
	// attemptTimeout frees the attempt's place for other certificates. The next attempt resumes the order.
	attemptTimeout = 5 * time.Minute
	// checkInterval is the time between two requests for the renewal window, unless the CA names another.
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
	// hosts are ordered. Without hosts the attempt asks for the renewal window.
	hosts []string

	account acmez.Account
	reply   reply
	// failed are the hosts whose validation has failed.
	failed []string
}

// run stores the outcome in the record. It returns an error only if that is impossible.
func (a *attempt) run(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(withReply(ctx, &a.reply), attemptTimeout)
	defer cancel()
	var err error
	if a.hosts == nil {
		info, _ := a.issuer.client.GetRenewalInfo(bounded, a.current.leaf) // without an answer the schedule stays
		a.schedule(a.current.leaf, info, time.Now())
	} else {
		err = a.obtain(bounded)
	}
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		a.noteFailure(err, time.Now())
	}
	stored := a.issuer.secrets.putRecord(ctx, a.record)
	if problemOf(err).Type == acmez.ProblemTypeAccountDoesNotExist {
		return errors.Join(stored, a.issuer.forgetAccount(ctx, a.account.Location))
	}
	return stored
}

// schedule takes the CA's window. The chosen time stays while the window does, and leaves a tenth of the lifetime.
func (a *attempt) schedule(leaf *x509.Certificate, info acmez.RenewalInfo, now time.Time) {
	r := &a.record.Renewal
	window := info.SuggestedWindow
	if info.HasWindow() && (!window.Start.Equal(r.Start) || !window.End.Equal(r.End)) {
		r.Start, r.End, r.At = window.Start, window.End, earliest(info.SelectedTime, lastPart(leaf, 10))
	}
	pause := checkInterval
	if info.RetryAfter != nil {
		pause = min(max(info.RetryAfter.Sub(now), time.Minute), 24*time.Hour)
	}
	r.CheckAt, r.Input = now.Add(pause), inputHash(a.wanted, a.issuer.settings)
}

// lostOrder says that the order has failed for good, and why.
type lostOrder struct{ why obstacle }

func (l lostOrder) Error() string { return l.why.message }

// refused reports whether the CA has judged the request, so that repeating it soon is useless.
func (a *attempt) refused(err error) bool {
	return err != nil && a.reply.status >= http.StatusBadRequest && a.reply.status < http.StatusInternalServerError &&
		!a.limited(err) && problemOf(err).Type != acmez.ProblemTypeBadNonce
}

func (a *attempt) limited(err error) bool {
	return a.reply.limited() || problemOf(err).Type == acmez.ProblemTypeRateLimited
}

func (a *attempt) noteFailure(err error, now time.Time) {
	f := &a.record.Failure
	s := a.issuer.settings
	var why obstacle
	var lost lostOrder
	refusal := true
	switch {
	case errors.As(err, &lost):
		why = lost.why
		a.record.Order = acmestate.Order{}
	case errors.As(err, &why):
		refusal = false
	case a.limited(err):
		why = obstacle{"RateLimited", fmt.Sprintf("The CA limits requests: %s.", describe(err))}
		refusal = a.reply.retryAfter.IsZero()
	case a.refused(err) && a.account.Location == "":
		why = obstacle{"AccountRefused", fmt.Sprintf("The CA refuses the account: %s. Check the Secret kube-system/%s.", describe(err), acmestate.SettingsName)}
	case a.refused(err):
		why = obstacle{"Refused", fmt.Sprintf("The CA refuses the order: %s.", describe(err))}
	default:
		why = obstacle{"CAUnavailable", fmt.Sprintf("The CA gives no usable answer: %s. Check that the servers can reach it.", describe(err))}
		refusal = false
	}
	f.Errors++
	if refusal {
		f.Refusals++
		f.Errors = 0
	}
	f.Reason = why.reason
	f.Message = why.message
	f.At = now
	f.RetryAfter = time.Time{}
	f.Hosts = a.failingHosts(err)
	f.Input, f.Subject = inputHash(a.wanted, s), subjectHash(s.Directory, a.hosts)
	if a.limited(err) || errors.Is(err, context.DeadlineExceeded) {
		f.RetryAfter = a.reply.retryAfter
	}
}

// failingHosts returns the hosts at fault. A host stays at fault while orders leave it out.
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
		return !slices.Contains(blamed, host) && !(untried && slices.Contains(before, host))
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
