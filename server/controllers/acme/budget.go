package acme

import (
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// Let's Encrypt allows the shared account 300 orders, plus one more every 36 s. Each namespace may use about half of
// that.
const (
	orderBurst    = 150
	orderInterval = 72 * time.Second
	// renewalAge is the age after which renewing a certificate does not count against the budget. This keeps short-lived
	// certificates from expiring.
	renewalAge = 3 * time.Hour
)

// orderBudgets maps each namespace to the time at which its budget is full again. A new leader starts with full budgets.
type orderBudgets map[string]time.Time

// costsOrder reports whether an attempt counts against the budget. A retry after an error does not, because the error did
// not use up an order.
func costsOrder(d *decision, s acmestate.Settings, now time.Time) bool {
	r := d.record
	renewal := r.IssuedFor == subjectHash(s.Directory, d.order) && now.Sub(r.Issued) > renewalAge && r.Failure.Reason == ""
	return d.order != nil && r.Order.URL == "" && r.Failure.Errors == 0 && !renewal
}

// take counts an order. If the namespace has to wait, it returns the time of its next order instead.
func (b orderBudgets) take(namespace string, now time.Time) (next time.Time, ok bool) {
	if next := b[namespace].Add(-(orderBurst - 1) * orderInterval); next.After(now) {
		return next, false
	}
	maps.DeleteFunc(b, func(_ string, full time.Time) bool { return full.Before(now) })
	b[namespace] = latest(b[namespace], now).Add(orderInterval)
	return now, true
}

// reportWaiting plans an Event on each site of a certificate that explains why its order is delayed.
func reportWaiting(v fsm.View, r acmestate.Record) (p controllers.Plan) {
	for _, key := range r.Owners {
		if owner, ok := v.Get(key); ok {
			p.Record(key.Resource, owner.Value, corev1.EventTypeWarning, "CertificateWaiting", fmt.Sprintf(
				"Secret %s: The namespace has placed %d certificate orders and is now limited to one every %s. "+
					"Wait, or use one Secret for several hosts.",
				r.Secret, orderBurst, orderInterval))
		}
	}
	return p
}
