package fairness

import "sync"

// Quota shares an amount, such as bytes of memory, among flows.
type Quota struct {
	mu     sync.Mutex
	ledger ledger // guarded by mu
}

// NewQuota returns a Quota of which nothing is taken.
func NewQuota(l Limits) *Quota { return &Quota{ledger: newLedger(l)} }

// Take reserves n for the flow. It returns false, and reserves nothing, if that would exceed a limit.
func (q *Quota) Take(flow Flow, n int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	user := q.ledger.account(flow)
	fits := q.ledger.fits(user, n)
	if fits {
		q.ledger.add(user, n)
	}
	q.ledger.forgetIfIdle(user)
	return fits
}

// GiveBack releases n of what the flow has taken.
func (q *Quota) GiveBack(flow Flow, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	user := q.ledger.account(flow)
	q.ledger.add(user, -n)
	q.ledger.forgetIfIdle(user)
}
