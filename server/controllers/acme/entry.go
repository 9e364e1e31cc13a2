package acme

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// entry caches the decision for one Secret, with the objects that it was made from.
type entry struct {
	wanted         *wanted // nil if only a record is left
	secret, record *fsm.Object
	decision       *decision // nil if it has to be computed again
	pausedUntil    time.Time
	waiting        bool // an Event has reported that the order is waiting for the namespace's budget
}

// decide brings the decision up to date. If the stored record must change first, it leaves the decision nil and
// returns the changes. After an error the decision is nil too, and there are no changes.
func (e *entry) decide(v fsm.View, key fsm.Key, s acmestate.Settings, now time.Time) (p controllers.Plan, err error) {
	record, _ := v.Get(key)
	var secret *fsm.Object
	if e.wanted != nil {
		secret, _ = v.Get(e.wanted.secret)
	}
	unchanged := record == e.record && secret == e.secret
	if d := e.decision; d != nil && unchanged && (d.again.IsZero() || d.again.After(now)) {
		return p, nil
	}

	// A missing or damaged record counts as empty.
	old := acmestate.Decode(record)
	d := plan(e.wanted, secret, old, s, now)
	e.record = record
	e.secret = secret
	e.decision = nil
	next, err := recordSecret(d.record, record)
	if err != nil {
		return p, err
	}
	switch {
	case record == nil && d.record.Secret == "":
		e.decision = &d
	case d.record.Secret == "" && next.DeletionTimestamp != nil: // a finalizer holds the record
		e.decision = &d
	case d.record.Secret == "":
		p.Delete("secrets", record.Value.DeepCopyObject().(fsm.Value))
	case record != nil && hasData(record.Value.(*corev1.Secret), next.Data):
		e.decision = &d
	default:
		p.Changes = append(p.Changes, upsert(next))
		reportCondition(&p, v, old, d.record)
	}
	return p, nil
}

// hasData reports whether the Secret contains data. It ignores extra keys, which a webhook may add on every write.
func hasData(s *corev1.Secret, data map[string][]byte) bool {
	for key, value := range data {
		if !bytes.Equal(s.Data[key], value) {
			return false
		}
	}
	return true
}

// reportCondition records an Event on each site for which the condition is new.
func reportCondition(p *controllers.Plan, v fsm.View, old, r acmestate.Record) {
	c := r.Condition
	eventType := corev1.EventTypeWarning
	if c.Status == metav1.ConditionTrue || c.Reason == acmestate.ReasonOrdering {
		eventType = corev1.EventTypeNormal
	}
	for _, key := range r.Owners {
		isNew := c.Message != old.Condition.Message || !slices.Contains(old.Owners, key)
		if owner, ok := v.Get(key); ok && isNew {
			p.Report(key.Resource, owner.Value, eventType, "Certificate"+c.Reason, fmt.Sprintf("Secret %s: %s", r.Secret, c.Message))
		}
	}
}
