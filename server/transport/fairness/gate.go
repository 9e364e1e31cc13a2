package fairness

import (
	"container/heap"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrBusy refuses a request because too many others wait, or because it has waited for too long.
var ErrBusy = errors.New("too many requests")

// Limits are those of a Gate.
type Limits struct {
	// Seats is how many requests are let in at once, and Share how many of one flow.
	Seats, Share int
	// Queue is how many may wait, and QueueShare how many of one flow.
	Queue, QueueShare int
	// Wait is how long a request may wait.
	Wait time.Duration
}

// Gate lets requests in.
type Gate struct {
	limits Limits

	mu     sync.Mutex
	busy   int              // seats that are taken; guarded by mu, as is the rest
	queued int              // requests in all queues
	flows  map[string]*flow // those that have a seat or a queue
	next   flowHeap         // those that wait for a seat and may have one
	clock  uint64           // counts the seats that were given
}

// flow is one user of the gate. The gate's mu guards it.
type flow struct {
	name  string
	busy  int
	queue []*ticket
	last  uint64 // the gate's clock when it got a seat last
	place int    // in the gate's next, or -1
}

// ticket is a request that waits.
type ticket struct{ in chan struct{} }

// New makes a gate.
func New(l Limits) *Gate { return &Gate{limits: l, flows: map[string]*flow{}} }

// Seat is a request that is let in.
type Seat struct {
	gate *Gate
	flow *flow
}

// Enter waits for a seat. It fails with ErrBusy, or with ctx's error.
func (g *Gate) Enter(ctx context.Context, name string) (Seat, error) {
	g.mu.Lock()
	f := g.flows[name]
	if f == nil {
		f = &flow{name: name, place: -1}
		g.flows[name] = f
	}
	if len(f.queue) == 0 && g.busy < g.limits.Seats && f.busy < g.limits.Share {
		g.seat(f)
		g.mu.Unlock()
		return Seat{g, f}, nil
	}
	if g.queued >= g.limits.Queue || len(f.queue) >= g.limits.QueueShare {
		g.tidy(f)
		g.mu.Unlock()
		return Seat{}, ErrBusy
	}
	t := &ticket{make(chan struct{})}
	f.queue = append(f.queue, t)
	g.queued++
	g.line(f)
	g.mu.Unlock()
	return g.wait(ctx, f, t)
}

// wait returns once t is let in, or gives it up.
func (g *Gate) wait(ctx context.Context, f *flow, t *ticket) (Seat, error) {
	timer := time.NewTimer(g.limits.Wait)
	defer timer.Stop()
	var err error
	select {
	case <-t.in:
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
	g.line(f)
	g.tidy(f)
	return Seat{}, err
}

// Leave gives the seat back. It must be called once.
func (s Seat) Leave() {
	g := s.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	g.busy--
	s.flow.busy--
	g.line(s.flow)
	for g.busy < g.limits.Seats && len(g.next) > 0 {
		f := g.next[0]
		t := f.queue[0]
		f.queue[0] = nil
		f.queue = f.queue[1:]
		g.queued--
		g.seat(f)
		g.line(f)
		close(t.in)
	}
	g.tidy(s.flow)
}

// seat gives f a seat. The caller holds mu.
func (g *Gate) seat(f *flow) {
	g.clock++
	g.busy++
	f.busy++
	f.last = g.clock
}

// line puts f where it belongs among those that wait and may have a seat, or takes it out. The caller holds mu.
func (g *Gate) line(f *flow) {
	may := len(f.queue) > 0 && f.busy < g.limits.Share
	switch {
	case may && f.place < 0:
		heap.Push(&g.next, f)
	case may:
		heap.Fix(&g.next, f.place)
	case f.place >= 0:
		heap.Remove(&g.next, f.place)
	}
}

// tidy forgets f if it has nothing. The caller holds mu.
func (g *Gate) tidy(f *flow) {
	if f.busy == 0 && len(f.queue) == 0 {
		delete(g.flows, f.name)
	}
}

// Load is how many requests are in, and how many wait.
func (g *Gate) Load() (in, waiting int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.busy, g.queued
}

// flowHeap orders flows: the one that has the fewest seats first, and among those the one that has waited longest.
type flowHeap []*flow

// Len, Less, Swap, Push and Pop are container/heap's.
func (h flowHeap) Len() int { return len(h) }

func (h flowHeap) Less(i, j int) bool {
	if h[i].busy != h[j].busy {
		return h[i].busy < h[j].busy
	}
	return h[i].last < h[j].last
}

func (h flowHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

func (h *flowHeap) Push(x any) {
	f := x.(*flow)
	f.place = len(*h)
	*h = append(*h, f)
}

func (h *flowHeap) Pop() any {
	end := len(*h) - 1
	f := (*h)[end]
	(*h)[end] = nil
	*h = (*h)[:end]
	f.place = -1
	return f
}
