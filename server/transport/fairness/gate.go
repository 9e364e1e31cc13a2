package fairness

import (
	"container/heap"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrBusy means that too many other requests are waiting, or that this one has waited too long.
var ErrBusy = errors.New("too many requests")

// Limits configures a Gate.
type Limits struct {
	// Seats is how many requests are let in at once, and Share how many of one flow.
	Seats, Share int
	// Queue is how many may wait, and QueueShare how many of one flow.
	Queue, QueueShare int
	// Wait is how long a request may wait.
	Wait time.Duration
}

// Gate limits the number of concurrent requests, and shares them fairly among flows.
type Gate struct {
	limits Limits

	mu     sync.Mutex
	busy   int              // seats that are taken; guarded by mu, as is the rest
	queued int              // requests in all queues
	flows  map[string]*flow // the flows that have a seat or a queue
	next   flowHeap         // the waiting flows that are below their share
	clock  uint64           // counts the seats that were given
}

// flow is one user of the gate. The gate's mu guards it.
type flow struct {
	name      string
	busy      int
	queue     []*ticket
	last      uint64 // the gate's clock when the flow last got a seat
	heapIndex int    // the index in the gate's next, or -1
}

// ticket is a request that waits.
type ticket struct{ admitted chan struct{} }

// New returns an empty gate.
func New(l Limits) *Gate { return &Gate{limits: l, flows: map[string]*flow{}} }

// Seat is held by a request that has been admitted.
type Seat struct {
	gate *Gate
	flow *flow
}

// Enter waits for a seat. It fails with ErrBusy, or with ctx's error.
func (g *Gate) Enter(ctx context.Context, name string) (Seat, error) {
	g.mu.Lock()
	f := g.flows[name]
	if f == nil {
		f = &flow{name: name, heapIndex: -1}
		g.flows[name] = f
	}
	if len(f.queue) == 0 && g.busy < g.limits.Seats && f.busy < g.limits.Share {
		g.giveSeat(f)
		g.mu.Unlock()
		return Seat{g, f}, nil
	}
	if g.queued >= g.limits.Queue || len(f.queue) >= g.limits.QueueShare {
		g.forgetIfIdle(f)
		g.mu.Unlock()
		return Seat{}, ErrBusy
	}
	t := &ticket{make(chan struct{})}
	f.queue = append(f.queue, t)
	g.queued++
	g.updateHeap(f)
	g.mu.Unlock()
	return g.wait(ctx, f, t)
}

// wait blocks until t is admitted. After a timeout or cancellation, it removes t from the queue.
func (g *Gate) wait(ctx context.Context, f *flow, t *ticket) (Seat, error) {
	timer := time.NewTimer(g.limits.Wait)
	defer timer.Stop()
	var err error
	select {
	case <-t.admitted:
		return Seat{g, f}, nil
	case <-timer.C:
		err = ErrBusy
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(f.queue, t)
	if i < 0 { // it was let in at the same moment
		return Seat{g, f}, nil
	}
	f.queue = slices.Delete(f.queue, i, i+1)
	g.queued--
	g.updateHeap(f)
	g.forgetIfIdle(f)
	return Seat{}, err
}

// Leave gives the seat back. It must be called once.
func (s Seat) Leave() {
	g := s.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	g.busy--
	s.flow.busy--
	g.updateHeap(s.flow)
	for g.busy < g.limits.Seats && len(g.next) > 0 {
		f := g.next[0]
		t := f.queue[0]
		f.queue[0] = nil
		f.queue = f.queue[1:]
		g.queued--
		g.giveSeat(f)
		g.updateHeap(f)
		close(t.admitted)
	}
	g.forgetIfIdle(s.flow)
}

// giveSeat gives f a seat. The caller holds mu.
func (g *Gate) giveSeat(f *flow) {
	g.clock++
	g.busy++
	f.busy++
	f.last = g.clock
}

// updateHeap adds f to next, moves it or removes it, depending on whether it is waiting and below its share. The caller
// holds mu.
func (g *Gate) updateHeap(f *flow) {
	eligible := len(f.queue) > 0 && f.busy < g.limits.Share
	switch {
	case eligible && f.heapIndex < 0:
		heap.Push(&g.next, f)
	case eligible:
		heap.Fix(&g.next, f.heapIndex)
	case f.heapIndex >= 0:
		heap.Remove(&g.next, f.heapIndex)
	}
}

// forgetIfIdle removes f if it has no seats and no waiting requests. The caller holds mu.
func (g *Gate) forgetIfIdle(f *flow) {
	if f.busy == 0 && len(f.queue) == 0 {
		delete(g.flows, f.name)
	}
}

// Load returns the numbers of admitted and of waiting requests.
func (g *Gate) Load() (in, waiting int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.busy, g.queued
}

// flowHeap orders flows: the one that has the fewest seats first, and among those the one that has waited longest.
type flowHeap []*flow

// Len, Less, Swap, Push and Pop implement heap.Interface.
func (h flowHeap) Len() int { return len(h) }

func (h flowHeap) Less(i, j int) bool {
	if h[i].busy != h[j].busy {
		return h[i].busy < h[j].busy
	}
	return h[i].last < h[j].last
}

func (h flowHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}

func (h *flowHeap) Push(x any) {
	f := x.(*flow)
	f.heapIndex = len(*h)
	*h = append(*h, f)
}

func (h *flowHeap) Pop() any {
	end := len(*h) - 1
	f := (*h)[end]
	(*h)[end] = nil
	*h = (*h)[:end]
	f.heapIndex = -1
	return f
}
