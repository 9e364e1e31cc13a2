package acme

import (
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const (
	// changedDelay bounds the delay after a failure once the user has changed something.
	changedDelay = 15 * time.Second
	// historyTTL is how long a failure or a certificate affects the next order.
	historyTTL = 12 * time.Hour

	// Let's Encrypt issues five certificates for the same hosts, and then one each duplicateInterval. Holt leaves one to the user.
	duplicateBurst    = 4
	duplicateInterval = 34 * time.Hour
)

// errorBackoff sets the delay after an error that cost no order.
var errorBackoff = backoff.Policy{First: time.Second, Max: 10 * time.Minute}

// orderDelay is the delay after n+1 orders in a row. It allows five orders in an hour, which is Let's Encrypt's limit
// of failed validations. The first delays are short, because the other challenge or another node may succeed.
func orderDelay(n int) time.Duration {
	delays := [...]time.Duration{2 * time.Second, 15 * time.Second, 5 * time.Minute, 20 * time.Minute, time.Hour, 3 * time.Hour, 6 * time.Hour}
	return delays[min(max(n, 0), len(delays)-1)]
}

// nextAttempt is the earliest time to order the hosts. It depends on stored times only, so all leaders agree on it.
func nextAttempt(r acmestate.Record, hosts []string, w *wanted, s acmestate.Settings) time.Time {
	f := r.Failure
	delay := orderDelay(f.Refusals - 1)
	if f.Errors > 0 {
		delay = errorBackoff.After(f.Errors)
	}
	if f.Input != inputHash(w, s) {
		delay = min(delay, changedDelay)
	}
	next := f.At.Add(delay)
	if f.Subject == subjectHash(s.Directory, hosts) {
		next = latest(next, f.RetryAfter)
	}
	if r.IssuedFor == subjectHash(s.Directory, hosts) { // a program may delete the Secret in a loop
		next = latest(next, r.Issued.Add(orderDelay(r.Repeats)))
	}
	return next
}

// nextDuplicate is the earliest time to replace a lost Secret. A new value of retryAnnotation ends the wait.
func nextDuplicate(r acmestate.Record, w *wanted, s acmestate.Settings) time.Time {
	if r.IssuedFor != subjectHash(s.Directory, w.hosts) || r.Retry != acmestate.Hash(w.retry) {
		return time.Time{}
	}
	return r.RefilledAt.Add(-(duplicateBurst - 1) * duplicateInterval)
}

// forgetAt is when the record's history no longer delays an order.
func forgetAt(r acmestate.Record) time.Time {
	return latest(r.Failure.At.Add(historyTTL), r.Failure.RetryAfter, r.Issued.Add(historyTTL), r.RefilledAt)
}

// noteIssued records that the order has produced a certificate, and clears the order and any failure.
func noteIssued(r *acmestate.Record, w *wanted, directory string, now time.Time) {
	subject := subjectHash(directory, r.Order.Hosts)
	r.Repeats++
	if now.Sub(r.Issued) > historyTTL || r.IssuedFor != subject {
		r.Repeats = 0
	}
	if r.IssuedFor != subject {
		r.RefilledAt = time.Time{}
	}
	if directory == acmestate.LetsEncrypt {
		r.RefilledAt = latest(r.RefilledAt, now).Add(duplicateInterval)
		r.Retry = acmestate.Hash(w.retry)
	}
	r.Issued = now
	r.IssuedFor = subject
	r.Order = acmestate.Order{}
	r.Failure = acmestate.Failure{}
}

// inputHash changes whenever the user changes something that could fix a failure.
func inputHash(w *wanted, s acmestate.Settings) string {
	return acmestate.Hash(fmt.Sprint(s, w.hosts, w.challenges), w.retry)
}

// subjectHash identifies a set of hosts at one CA.
func subjectHash(directory string, hosts []string) string {
	return acmestate.Hash(directory, fmt.Sprint(hosts))
}
