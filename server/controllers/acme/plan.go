package acme

import (
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// decision is the plan for one Secret.
type decision struct {
	// record is the record as it should be stored. If its Secret field is empty, the record is deleted.
	record  acmestate.Record
	current certificate
	// order lists the hosts to order a certificate for now. check is true if it is time to ask the CA for the renewal
	// window.
	order []string
	check bool
	// again, if set, is when the decision expires even if no object has changed.
	again time.Time
}

// due reports whether t has been reached. If not, it also makes the decision expire at t at the latest, so the order and
// short-circuiting of calls to due matter.
func (d *decision) due(t, now time.Time) bool {
	if t.After(now) && (d.again.IsZero() || t.Before(d.again)) {
		d.again = t
	}
	return !t.After(now)
}

// plan decides what to do for one TLS Secret. It is a pure function. w is nil if no site wants the Secret, and secret is
// nil if the Secret does not exist.
func plan(w *wanted, secret *fsm.Object, r acmestate.Record, s acmestate.Settings, now time.Time) decision {
	c, writable := readCertificate(secret)
	if w == nil || !writable {
		return retire(r, now)
	}
	r.Namespace = w.secret.Namespace
	r.Secret = w.secret.Name
	r.Owners = w.owners
	if c.leaf != nil && c.key == r.Order.Key { // the last leader stored the certificate, but not the record
		noteIssued(&r, w, c.directory, now)
	}
	if c.leaf != nil && r.Renewal.Fingerprint != c.fingerprint {
		r.Renewal = acmestate.Renewal{Fingerprint: c.fingerprint, At: lastPart(c.leaf, 3)}
	}

	d := decision{current: c}
	coveredHosts := covered(c.leaf, w.hosts)
	renew := len(coveredHosts) > 0 && (d.due(r.Renewal.At, now) || c.directory != s.Directory)
	needed := renew || len(coveredHosts) < len(w.hosts)
	hosts := w.hosts
	if f := r.Failure; renew && (f.Refusals > 0 || len(f.Hosts) > 0) {
		// Renew only the hosts that the certificate covers, so that a failing host does not cause the others to expire.
		hosts = coveredHosts
		workingHosts := slices.DeleteFunc(slices.Clone(coveredHosts), func(host string) bool { return slices.Contains(f.Hosts, host) })
		if len(workingHosts) > 0 && d.due(lastPart(c.leaf, 20), now) {
			// Drop the failing hosts only shortly before expiry, because the old certificate still serves them.
			hosts = workingHosts
		}
	}

	next := nextAttempt(r, hosts, w, s)
	if c.leaf == nil {
		next = latest(next, nextDuplicate(r, w, s))
	}
	if f := r.Failure; renew && f.Reason == reasonHidesHost && f.At.Before(lastResortAt(c.leaf)) {
		next = earliest(next, lastResortAt(c.leaf)) // the backoff could outlast a short-lived certificate
	}
	switch {
	case !needed:
		r.Order = acmestate.Order{}
		if d.due(forgetAt(r), now) {
			r.Failure = acmestate.Failure{}
		}
	case d.due(next, now):
		d.order = hosts
	}
	if d.order == nil && len(coveredHosts) > 0 && !renew {
		d.check = d.due(r.Renewal.CheckAt, now) || r.Renewal.Input != inputHash(w, s)
	}

	switch {
	case needed && r.Failure.Reason != "":
		setCondition(&r, metav1.ConditionFalse, r.Failure.Reason,
			fmt.Sprintf("%s Next attempt: %s.", r.Failure.Message, timestamp(next)), now)
	case w.excluded.reason != "":
		setCondition(&r, metav1.ConditionFalse, w.excluded.reason, w.excluded.message, now)
	case len(coveredHosts) == len(w.hosts) && !d.due(c.leaf.NotAfter, now):
		setCondition(&r, metav1.ConditionTrue, "Issued",
			fmt.Sprintf("The certificate is valid until %s.", timestamp(c.leaf.NotAfter)), now)
	case d.order == nil:
		setCondition(&r, metav1.ConditionFalse, acmestate.ReasonOrdering,
			fmt.Sprintf("A certificate was issued recently. Next order: %s.", timestamp(next)), now)
	default:
		setCondition(&r, metav1.ConditionFalse, acmestate.ReasonOrdering,
			fmt.Sprintf("Ordering a certificate for %s.", shorten(strings.Join(w.hosts, ", "))), now)
	}
	d.record = r
	return d
}

// retire is the decision for a Secret that Holt does not manage. It keeps the record's backoff for a while, so that
// deleting and recreating a site in a loop does not flood the CA.
func retire(r acmestate.Record, now time.Time) (d decision) {
	if !d.due(forgetAt(r), now) {
		r.Owners = nil
		r.Condition = metav1.Condition{}
		r.Order = acmestate.Order{}
		d.record = r
	}
	return d
}

func setCondition(r *acmestate.Record, status metav1.ConditionStatus, reason, message string, now time.Time) {
	since := r.Condition.LastTransitionTime
	if r.Condition.Status != status {
		since = metav1.NewTime(now)
	}
	r.Condition = metav1.Condition{Type: acmestate.ConditionType, Status: status, Reason: reason, Message: message, LastTransitionTime: since}
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }
