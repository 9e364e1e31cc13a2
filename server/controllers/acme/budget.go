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

// A namespace may place about half the orders that Let's Encrypt allows the shared account: 300, and one more each 36 s.
const (
	orderBurst    = 150
	orderInterval = 72 * time.Second
	// renewalAge is the age from which a certificate's renewal needs no budget. So short-lived certificates do not expire.
	renewalAge = 3 * time.Hour
)

// orderBudgets has the time at which each namespace's budget is full again. A new leader begins with full budgets.
type orderBudgets map[string]time.Time

// costsOrder reports whether the attempt counts. An attempt after an error does not, because the error cost no order.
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

// reportWaiting tells the sites of a certificate why its order waits.
func reportWaiting(v fsm.View, r acmestate.Record) (p controllers.Plan) {
	for _, key := range r.Owners {
		if owner, ok := v.Get(key); ok {
			p.Record(key.Resource, owner.Value, corev1.EventTypeWarning, "CertificateWaiting", fmt.Sprintf(
				"Secret %s: The namespace has placed %d orders, and now gets one each %s. Wait, or put several hosts into one Secret.",
				r.Secret, orderBurst, orderInterval))
		}
	}
	return p
}
