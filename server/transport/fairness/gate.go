package fairness

import (
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"
)

// Gate limits the number of concurrent requests, and shares them fairly among flows.
type Gate struct {
	mu     sync.Mutex
	ledger ledger      // guarded by mu, as is the rest
	queued int         // requests in all queues
	next   accountHeap // the tenants that have a waiting user who is below its share
	clock  uint64      // counts the seats that were given
}

// ticket is a request that waits.
type ticket struct {
	decided  chan struct{} // closed when the gate removes the ticket from its queue
	admitted bool          // set before decided is closed
}

// New returns an empty gate.
func New(l Limits) *Gate { return &Gate{ledger: newLedger(l)} }

// Seat is held by a request that has been admitted.
type Seat struct {
	gate *Gate
	user *account
}

// Enter waits for a seat. It fails with ErrBusy, or with ctx's error.
func (g *Gate) Enter(ctx context.Context, flow Flow) (Seat, error) {
	g.mu.Lock()
	user := g.ledger.account(flow)
	if user.queued == 0 && g.ledger.fits(user, 1) {
		g.giveSeat(user)
		g.mu.Unlock()
		return Seat{g, user}, nil
	}
	t := g.enqueue(user)
	g.mu.Unlock()
	if t == nil {
		return Seat{}, ErrBusy
	}
	return g.wait(ctx, user, t)
}

// enqueue adds a request to the user's queue, or returns nil if there is no room. If all queues together are full, it rejects
// the newest request of a user with more than a fair share of them. The caller holds mu.
func (g *Gate) enqueue(user *account) *ticket {
	full := g.queued >= g.ledger.limits.Queue
	withinShare := user.queued < g.ledger.limits.QueueShare
	var loser *account
	if full && withinShare {
		loser = g.ledger.mustYield(user, func(a *account) int { return a.queued })
	}
	if !withinShare || full && loser == nil {
		g.ledger.forgetIfIdle(user)
		return nil
	}
	t := &ticket{decided: make(chan struct{})}
	user.queue = append(user.queue, t)
	g.countQueued(user, 1)
	if loser != nil {
		rejected := g.dequeue(loser, loser.queued-1)
		close(rejected.decided)
		g.ledger.forgetIfIdle(loser)
	}
	return t
}

// dequeue removes the ticket at index i from the user's queue. The caller holds mu.
func (g *Gate) dequeue(user *account, i int) *ticket {
	t := user.queue[i]
	if i == 0 { // the usual case needs no copying
		user.queue[0] = nil
		user.queue = user.queue[1:]
	} else {
		user.queue = slices.Delete(user.queue, i, i+1)
	}
	g.countQueued(user, -1)
	return t
}

// countQueued records that the user's queue has grown by n. The caller holds mu.
func (g *Gate) countQueued(user *account, n int) {
	user.queued += n
	user.tenant.queued += n
	g.queued += n
	g.reorder(user)
}

// wait blocks until t is admitted or rejected. After a timeout or cancellation, it removes t from the queue.
func (g *Gate) wait(ctx context.Context, user *account, t *ticket) (Seat, error) {
	timer := time.NewTimer(g.ledger.limits.Wait)
	defer timer.Stop()
	err := ErrBusy
	select {
	case <-t.decided:
	case <-timer.C:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.admitted { // possibly at the same moment as the timeout
		return Seat{g, user}, nil
	}
	i := slices.Index(user.queue, t)
	if i >= 0 {
		g.dequeue(user, i)
		g.ledger.forgetIfIdle(user)
	}
	return Seat{}, err
}

// Leave gives the seat back. It must be called once.
func (s Seat) Leave() {
	g := s.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ledger.add(s.user, -1)
	g.reorder(s.user)
	for len(g.next) > 0 {
		// The first tenant holds the least, so if it gets no seat, no other tenant does.
		user := g.next[0].next[0]
		if !g.ledger.fits(user, 1) {
			break
		}
		t := g.dequeue(user, 0)
		g.giveSeat(user)
		t.admitted = true
		close(t.decided)
	}
	g.ledger.forgetIfIdle(s.user)
}

// giveSeat gives the user a seat. The caller holds mu.
func (g *Gate) giveSeat(user *account) {
	g.clock++
	user.last = g.clock
	user.tenant.last = g.clock
	g.ledger.add(user, 1)
	g.reorder(user)
}

// reorder updates the heaps after the user's seats or queue have changed. The caller holds mu.
func (g *Gate) reorder(user *account) {
	tenant := user.tenant
	tenant.next.update(user, user.queued > 0 && user.held < g.ledger.limits.Share)
	g.next.update(tenant, len(tenant.next) > 0)
}

// Load returns the numbers of admitted and of waiting requests.
func (g *Gate) Load() (in, waiting int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ledger.held, g.queued
}

// accountHeap orders users or tenants: the one that has the fewest seats first, and among those the one that has waited
// longest. Reserved seats do not count.
type accountHeap []*account

// update adds the account, moves it or removes it.
func (h *accountHeap) update(a *account, belongs bool) {
	switch {
	case belongs && a.heapIndex < 0:
		heap.Push(h, a)
	case belongs:
		heap.Fix(h, a.heapIndex)
	case a.heapIndex >= 0:
		heap.Remove(h, a.heapIndex)
	}
}

// Len, Less, Swap, Push and Pop implement heap.Interface.
func (h accountHeap) Len() int { return len(h) }

func (h accountHeap) Less(i, j int) bool {
	first := h[i].held - h[i].reserved
	second := h[j].held - h[j].reserved
	if first != second {
		return first < second
	}
	return h[i].last < h[j].last
}

func (h accountHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}

func (h *accountHeap) Push(x any) {
	a := x.(*account)
	a.heapIndex = len(*h)
	*h = append(*h, a)
}

func (h *accountHeap) Pop() any {
	end := len(*h) - 1
	a := (*h)[end]
	(*h)[end] = nil
	*h = (*h)[:end]
	a.heapIndex = -1
	return a
}
