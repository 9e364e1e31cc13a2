package resourcequota

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
)

// Store is this server's copy of the cluster's state.
type Store interface {
	View() fsm.View
	Watch(resource, namespace string, revision uint64) (*fsm.Watch, error)
}

// Log is the cluster's Raft log, as the leader sees it.
type Log interface {
	// Settle returns the term in which this server leads, once the store shows all that was committed in earlier ones.
	Settle(ctx context.Context) (term uint64, err error)
	// Propose commits ops, which may be empty, after everything that was proposed before.
	Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error)
}

// Ledger tracks the usage of each quota in the namespaces that have received a write.
type Ledger struct {
	store Store
	log   Log
	now   func() time.Time

	mu       sync.Mutex
	accounts map[string]*account // by namespace; mu also guards everything that the accounts refer to
}

// New returns an empty ledger, which loads each namespace on first use.
func New(store Store, log Log, now func() time.Time) *Ledger {
	return &Ledger{store: store, log: log, now: now, accounts: map[string]*account{}}
}

// account holds the usages and reservations of one namespace.
type account struct {
	usages       map[string]*usage // by the quota's name
	reservations map[*reservation]bool
}

// reservation is an admitted write whose outcome is not known yet.
type reservation struct {
	account *account
	key     fsm.Key
	// object is the object after the write. old is the object before it, or nil for a creation.
	object, old fsm.Value
	term        uint64
	// unsure is set when the write has finished with an unknown outcome, so that no further Decide will follow.
	unsure bool
	// charges are the usages that count the reservation.
	charges map[*usage]corev1.ResourceList
}

// account returns the up-to-date usage of all quotas of the namespace, or nil without quotas. The caller holds mu.
func (l *Ledger) account(namespace string, term uint64) (*account, error) {
	v := l.store.View()
	ac := l.accounts[namespace]
	if ac == nil {
		ac = &account{usages: map[string]*usage{}, reservations: map[*reservation]bool{}}
	}
	deleted := make(map[string]*usage, len(ac.usages))
	for name, quotaUsage := range ac.usages {
		deleted[name] = quotaUsage
	}
	for o := range v.List("resourcequotas", namespace) {
		q, ok := o.Value.(*corev1.ResourceQuota)
		if !ok {
			continue
		}
		delete(deleted, q.Name)
		if err := l.refresh(ac, q); err != nil {
			return nil, err
		}
	}
	for name, quotaUsage := range deleted {
		ac.close(name, quotaUsage)
	}
	if len(ac.usages) == 0 {
		delete(l.accounts, namespace)
		return nil, nil
	}
	if l.accounts[namespace] == nil {
		l.sweep(v)
		l.accounts[namespace] = ac
	}
	for res := range ac.reservations {
		if res.unsure && res.term < term {
			ac.drop(res)
		}
	}
	return ac, nil
}

// refresh updates the quota's usage from events. If events were lost, it counts again.
func (l *Ledger) refresh(ac *account, q *corev1.ResourceQuota) error {
	quotaUsage := ac.usages[q.Name]
	if quotaUsage != nil {
		sameQuota := quotaUsage.uid == q.UID && equality.Semantic.DeepEqual(quotaUsage.spec, q.Spec)
		// reclassified is also true if its watch has failed, so the usage is rebuilt in that case too.
		if sameQuota && !quotaUsage.reclassified() {
			// An error means that events were lost. It needs no report, because the usage is rebuilt below.
			if err := quotaUsage.catchUp(l.now()); err == nil {
				return nil
			}
		}
		ac.close(q.Name, quotaUsage)
	}
	quotaUsage, v, err := open(l.store, q, l.now())
	if err != nil {
		return err
	}
	ac.usages[q.Name] = quotaUsage
	for res := range ac.reservations {
		if !res.decided(v) {
			quotaUsage.reserve(res, quotaUsage.more(res))
		}
	}
	return nil
}

// sweep forgets the accounts of namespaces that are gone.
func (l *Ledger) sweep(v fsm.View) {
	for namespace := range l.accounts {
		if _, ok := v.Get(fsm.Key{Resource: "namespaces", Name: namespace}); !ok {
			delete(l.accounts, namespace)
		}
	}
}

// decide releases a reservation, or marks it as unsure if its outcome is unknown.
func (l *Ledger) decide(res *reservation, o admission.Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if o == admission.Unknown {
		res.unsure = true
		return
	}
	if o == admission.Committed {
		for quotaUsage := range res.charges {
			// The object's event moves the amount from reserved to used. A usage that lost events is rebuilt at its next
			// use.
			_ = quotaUsage.catchUp(l.now())
		}
	}
	res.account.drop(res)
}

// forget releases reservations whose writes are stored, or never will be.
func (l *Ledger) forget(reservations []*reservation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, res := range reservations {
		for quotaUsage := range res.charges {
			// If this fails, the next call of catchUp fails too, and the usage is rebuilt before it is used.
			_ = quotaUsage.catchUp(l.now())
		}
		res.account.drop(res)
	}
}

// unsure returns the reservations whose writes have finished with an unknown outcome.
func (ac *account) unsure() []*reservation {
	var out []*reservation
	for res := range ac.reservations {
		if res.unsure {
			out = append(out, res)
		}
	}
	return out
}

// drop releases a reservation from all usages.
func (ac *account) drop(res *reservation) {
	for quotaUsage := range res.charges {
		quotaUsage.release(res)
	}
	delete(ac.reservations, res)
}

// close discards the usage of a quota that was deleted or must be counted again.
func (ac *account) close(name string, quotaUsage *usage) {
	for res := range ac.reservations {
		quotaUsage.release(res)
	}
	delete(ac.usages, name)
}
