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

// Store is this server's.
type Store interface {
	View() fsm.View
	Watch(resource, namespace string, revision uint64) (*fsm.Watch, error)
}

// Log is the cluster's, as the leader sees it.
type Log interface {
	// Settle returns the term in which this server leads, once the store shows all that was committed in earlier ones.
	Settle(ctx context.Context) (term uint64, err error)
	// Propose commits ops, perhaps none, behind everything that was proposed before.
	Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error)
}

// Ledger knows what counts against each quota of the namespaces that something was written to.
type Ledger struct {
	store Store
	log   Log
	now   func() time.Time

	mu       sync.Mutex
	accounts map[string]*account // by namespace; guarded by mu, with all below
}

// New makes an empty ledger. It fills by itself.
func New(store Store, log Log, now func() time.Time) *Ledger {
	return &Ledger{store: store, log: log, now: now, accounts: map[string]*account{}}
}

// account is one namespace's.
type account struct {
	usages       map[string]*usage // by the quota's name
	reservations map[*reservation]bool
}

// reservation is an admitted write whose outcome is not known yet.
type reservation struct {
	account *account
	key     fsm.Key
	// object is what the write makes of it; old, nil for a creation, is what it was.
	object, old fsm.Value
	term        uint64
	// unsure is set when nobody will tell the outcome any more.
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
	gone := make(map[string]*usage, len(ac.usages))
	for name, t := range ac.usages {
		gone[name] = t
	}
	for o := range v.List("resourcequotas", namespace) {
		q, ok := o.Value.(*corev1.ResourceQuota)
		if !ok {
			continue
		}
		delete(gone, q.Name)
		if err := l.refresh(ac, q); err != nil {
			return nil, err
		}
	}
	for name, t := range gone {
		ac.close(name, t)
	}
	if len(ac.usages) == 0 {
		delete(l.accounts, namespace)
		return nil, nil
	}
	if l.accounts[namespace] == nil {
		l.sweep(v)
		l.accounts[namespace] = ac
	}
	for c := range ac.reservations {
		if c.unsure && c.term < term {
			ac.drop(c)
		}
	}
	return ac, nil
}

// refresh updates the quota's usage from events. If events were lost, it counts again.
func (l *Ledger) refresh(ac *account, q *corev1.ResourceQuota) error {
	t := ac.usages[q.Name]
	if t != nil && t.uid == q.UID && equality.Semantic.DeepEqual(t.spec, q.Spec) && !t.reclassified() && t.catchUp(l.now()) == nil {
		return nil
	}
	if t != nil {
		ac.close(q.Name, t)
	}
	t, v, err := open(l.store, q, l.now())
	if err != nil {
		return err
	}
	ac.usages[q.Name] = t
	for c := range ac.reservations {
		if !c.decided(v) {
			t.reserve(c, t.more(c))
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

// decide ends a reservation whose outcome is known.
func (l *Ledger) decide(c *reservation, o admission.Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if o == admission.Unknown {
		c.unsure = true
		return
	}
	if o == admission.Committed {
		for t := range c.charges {
			// The object's event moves the amount from reserved to used. A usage that lost events is rebuilt at its next
			// use.
			_ = t.catchUp(l.now())
		}
	}
	c.account.drop(c)
}

// forget releases reservations whose writes are stored, or never will be.
func (l *Ledger) forget(reservations []*reservation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range reservations {
		for t := range c.charges {
			_ = t.catchUp(l.now())
		}
		c.account.drop(c)
	}
}

// unsure returns the reservations whose outcome nobody will tell.
func (ac *account) unsure() []*reservation {
	var out []*reservation
	for c := range ac.reservations {
		if c.unsure {
			out = append(out, c)
		}
	}
	return out
}

// drop ends a reservation.
func (ac *account) drop(c *reservation) {
	for t := range c.charges {
		t.release(c)
	}
	delete(ac.reservations, c)
}

// close ends the usage of a quota that is gone or is another now.
func (ac *account) close(name string, t *usage) {
	for c := range ac.reservations {
		t.release(c)
	}
	delete(ac.usages, name)
}
