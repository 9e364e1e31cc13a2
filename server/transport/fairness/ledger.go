package fairness

import (
	"errors"
	"time"
)

// ErrBusy means that the request exceeds its share, or that it has waited too long.
var ErrBusy = errors.New("too many requests")

// Limits configures a Gate, Streams or a Quota.
type Limits struct {
	// Seats is how many requests are admitted at once, and Share how many of one user. For a Quota they are amounts.
	Seats, Share int
	// Reserve is the size of each of the two reserves, which come on top of Seats.
	Reserve int
	// Queue is how many requests may wait at a Gate, and QueueShare how many of one user.
	Queue, QueueShare int
	// Wait is how long a request may wait at a Gate.
	Wait time.Duration
}

// reserveTenants is how many tenants it takes to use up the tenants' reserve, unless that has fewer seats.
const reserveTenants = 4

// account is what one user or one tenant holds.
type account struct {
	flow   Flow     // of a user
	tenant *account // of a user
	held   int
	// reserved is how much a tenant may hold without competing with others.
	reserved int

	// These fields are for a Gate.
	queued    int
	queue     []*ticket   // of a user, oldest first
	next      accountHeap // of a tenant: its waiting users that are below their share
	last      uint64      // the gate's clock when the account last got a seat
	heapIndex int         // the index in the gate's or the tenant's next, or -1

	// streams are the open streams of a user, oldest first.
	streams []*Stream
}

// shared returns how much the account holds beyond what is reserved for it.
func (a *account) shared() int { return max(0, a.held-a.reserved) }

// ledger records what each user and tenant holds. It is not safe for concurrent use.
type ledger struct {
	limits  Limits
	held    int
	shared  int // held, without what the administrators hold of their reserve
	users   map[Flow]*account
	tenants map[tenantID]*account
}

func newLedger(l Limits) ledger {
	return ledger{limits: l, users: map[Flow]*account{}, tenants: map[tenantID]*account{}}
}

// account returns the account of a flow's user. The caller must add to it, or call forgetIfIdle.
func (l *ledger) account(flow Flow) *account {
	if user, ok := l.users[flow]; ok {
		return user
	}
	tenant := l.tenants[flow.tenant]
	if tenant == nil {
		tenant = &account{heapIndex: -1}
		if flow.tenant.administrators {
			tenant.reserved = l.limits.Reserve
		}
		l.tenants[flow.tenant] = tenant
	}
	user := &account{flow: flow, tenant: tenant, heapIndex: -1}
	l.users[flow] = user
	return user
}

// forgetIfIdle removes the user, and then its tenant, if it holds nothing and has no waiting request.
func (l *ledger) forgetIfIdle(user *account) {
	if user.held == 0 && user.queued == 0 {
		delete(l.users, user.flow)
	}
	if user.tenant.held == 0 && user.tenant.queued == 0 {
		delete(l.tenants, user.flow.tenant)
	}
}

// fits reports whether the user may take n more.
func (l *ledger) fits(user *account, n int) bool {
	tenant := user.tenant
	tenantShared := max(0, tenant.held+n-tenant.reserved)
	allShared := l.shared - tenant.shared() + tenantShared
	holdsLittle := tenantShared <= max(1, l.limits.Reserve/reserveTenants)
	switch {
	case user.held+n > l.limits.Share:
		return false
	case tenantShared == 0: // it is within the administrators' reserve
		return true
	case holdsLittle:
		return allShared <= l.limits.Seats+l.limits.Reserve
	default:
		return allShared <= l.limits.Seats
	}
}

// add changes what the user holds by n, which may be negative.
func (l *ledger) add(user *account, n int) {
	before := user.tenant.shared()
	user.held += n
	user.tenant.held += n
	l.held += n
	l.shared += user.tenant.shared() - before
}

// mustYield returns the user that has to give up one stream, or one place in the queue, to the newcomer. That is the largest
// user of the largest tenant, or else the largest user of the newcomer's own tenant. It returns nil if the newcomer already
// has its fair share. size measures a user or a tenant.
func (l *ledger) mustYield(newcomer *account, size func(*account) int) *account {
	larger := func(a, b *account) bool {
		if b == nil {
			return true
		}
		if size(a.tenant) != size(b.tenant) {
			return size(a.tenant) > size(b.tenant)
		}
		return size(a) > size(b)
	}
	var foreign, sibling *account
	for _, user := range l.users {
		sameTenant := user.tenant == newcomer.tenant
		if sameTenant && larger(user, sibling) {
			sibling = user
		}
		if !sameTenant && larger(user, foreign) {
			foreign = user
		}
	}
	switch {
	case foreign != nil && size(foreign.tenant) > size(newcomer.tenant)+1:
		return foreign
	case sibling != nil && size(sibling) > size(newcomer)+1:
		return sibling
	}
	return nil
}
