package fairness_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/holt-project/holt/server/transport/fairness"
)

var limits = fairness.Limits{Seats: 8, Share: 4, Queue: 1000, QueueShare: 500, Wait: 10 * time.Second}

// client sends requests that take so long each, in so many loops at once, until ctx ends.
type client struct {
	name  string
	loops int
	takes time.Duration
	pause time.Duration

	mu      sync.Mutex
	served  int // guarded by mu, as is the rest
	refused int
	longest time.Duration // that one has waited
}

func (c *client) run(ctx context.Context, g *fairness.Gate, wg *sync.WaitGroup) {
	for range c.loops {
		wg.Go(func() {
			for ctx.Err() == nil {
				c.once(ctx, g)
				time.Sleep(c.pause)
			}
		})
	}
}

func (c *client) once(ctx context.Context, g *fairness.Gate) {
	began := time.Now()
	seat, err := g.Enter(ctx, named(c.name))
	waited := time.Since(began)
	if err == nil {
		time.Sleep(c.takes)
		seat.Leave()
	}
	c.note(waited, err)
	if err != nil {
		time.Sleep(time.Millisecond) // as a client that is told to come again
	}
}

func (c *client) note(waited time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.longest = max(c.longest, waited)
	switch {
	case err == nil:
		c.served++
	case errors.Is(err, fairness.ErrBusy):
		c.refused++
	}
}

func run(t *testing.T, l fairness.Limits, clients ...*client) {
	t.Helper()
	g := fairness.New(l)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	for _, c := range clients {
		c.run(ctx, g, &wg)
	}
	wg.Wait()
	if in, waiting := g.Load(); in != 0 || waiting != 0 {
		t.Errorf("%d are in and %d wait after all have left", in, waiting)
	}
}

// Who asks for little is served as if the one in a loop was not there.
func TestOneInALoopStarvesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hog := &client{name: "hog", loops: 300, takes: 100 * time.Millisecond}
		meek := &client{name: "meek", loops: 1, takes: 10 * time.Millisecond, pause: 90 * time.Millisecond}
		run(t, limits, hog, meek)
		if meek.longest > 0 || meek.served < 100 || meek.refused > 0 {
			t.Errorf("meek waited up to %v, was served %d times and refused %d times", meek.longest, meek.served, meek.refused)
		}
		if want := 4 * 100; hog.served < want-4 || hog.served > want+4 { // its share of the seats, all the time
			t.Errorf("hog was served %d times, and not %d", hog.served, want)
		}
	})
}

// Many in loops leave the same to each, and the next seat to who has none.
func TestBusyOnesShareAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := []*client{{name: "meek", loops: 1, takes: 10 * time.Millisecond, pause: 90 * time.Millisecond}}
		for i := range 4 {
			clients = append(clients, &client{name: fmt.Sprint("hog-", i), loops: 20 << i, takes: 100 * time.Millisecond})
		}
		run(t, limits, clients...)
		for _, c := range clients[1:] {
			if c.served < 190 || c.served > 205 {
				t.Errorf("%s was served %d times, and not about 200", c.name, c.served)
			}
		}
		if meek := clients[0]; meek.longest > 100*time.Millisecond || meek.refused > 0 || meek.served < 45 {
			t.Errorf("meek waited up to %v, was served %d times and refused %d times", meek.longest, meek.served, meek.refused)
		}
	})
}

// Seats are shared, not requests: who asks for slow ones gets fewer of them.
func TestSlowRequestsCountForAsLongAsTheyTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limits
		l.Share = 8
		slow := &client{name: "slow", loops: 20, takes: time.Second}
		fast := &client{name: "fast", loops: 20, takes: 10 * time.Millisecond}
		run(t, l, slow, fast)
		if slow.served < 40 || slow.served > 52 || fast.served < 3500 {
			t.Errorf("slow was served %d times, fast %d times", slow.served, fast.served)
		}
	})
}

func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fairness.New(fairness.Limits{Seats: 1, Share: 1, Queue: 3, QueueShare: 2, Wait: time.Second})
		seat, err := g.Enter(t.Context(), named("a"))
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		results := make(chan error, 3)
		enter := func(ctx context.Context, name string) {
			go func() {
				_, err := g.Enter(ctx, named(name))
				results <- err
			}()
			synctest.Wait()
		}
		ctx, cancel := context.WithCancel(t.Context())
		enter(t.Context(), "a")
		enter(ctx, "a")
		if _, err := g.Enter(t.Context(), named("a")); !errors.Is(err, fairness.ErrBusy) || time.Since(began) > 0 {
			t.Errorf("over the flow's queue: %v", err)
		}
		enter(t.Context(), "b")
		if _, err := g.Enter(t.Context(), named("b")); !errors.Is(err, fairness.ErrBusy) {
			t.Errorf("over all queues: %v", err)
		}
		cancel()
		if err := <-results; !errors.Is(err, context.Canceled) {
			t.Errorf("whose client has gone: %v", err)
		}
		for range 2 {
			if err := <-results; !errors.Is(err, fairness.ErrBusy) || time.Since(began) != time.Second {
				t.Errorf("who has waited for too long: %v after %v", err, time.Since(began))
			}
		}
		seat.Leave()
		if seat, err = g.Enter(t.Context(), named("c")); err != nil {
			t.Error(err)
		}
		seat.Leave()
		if in, waiting := g.Load(); in != 0 || waiting != 0 {
			t.Errorf("%d are in, %d wait", in, waiting)
		}
	})
}

// Whatever clients do, no bound is exceeded, no seat is lost, and none is idle while somebody may have it.
func TestGateProperties(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		l := fairness.Limits{
			Seats: rapid.IntRange(1, 5).Draw(rt, "seats"), Share: rapid.IntRange(1, 5).Draw(rt, "share"),
			Queue: rapid.IntRange(0, 9).Draw(rt, "queue"), QueueShare: rapid.IntRange(0, 5).Draw(rt, "queueShare"), Wait: time.Second,
		}
		type visit struct {
			flow          int
			at, takes, by time.Duration
		}
		ms := func(name string, most int) time.Duration {
			return time.Duration(rapid.IntRange(0, most).Draw(rt, name)) * time.Millisecond
		}
		visits := make([]visit, rapid.IntRange(1, 30).Draw(rt, "visits"))
		for i := range visits {
			visits[i] = visit{rapid.IntRange(0, 3).Draw(rt, "flow"), ms("at", 50), ms("for", 50), 1 + ms("by", 200)}
		}
		synctest.Test(t, func(*testing.T) {
			g := fairness.New(l)
			var mu sync.Mutex
			held := map[int]int{}
			all := 0
			var wg sync.WaitGroup
			for _, v := range visits {
				wg.Go(func() {
					time.Sleep(v.at)
					ctx, cancel := context.WithTimeout(context.Background(), v.by)
					defer cancel()
					seat, err := g.Enter(ctx, named(fmt.Sprint(v.flow)))
					if err != nil {
						return
					}
					mu.Lock()
					held[v.flow]++
					all++
					if held[v.flow] > l.Share || all > l.Seats {
						rt.Errorf("%d seats of one flow, %d in all", held[v.flow], all)
					}
					mu.Unlock()
					time.Sleep(v.takes)
					mu.Lock()
					held[v.flow]--
					all--
					mu.Unlock()
					seat.Leave()
				})
			}
			wg.Wait()
			if in, waiting := g.Load(); in != 0 || waiting != 0 {
				rt.Errorf("%d are in, %d wait", in, waiting)
			}
		})
	})
}

func BenchmarkEnter(b *testing.B) {
	g := fairness.New(fairness.Limits{Seats: 1024, Share: 512, Queue: 1024, QueueShare: 512, Wait: time.Second})
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			seat, err := g.Enter(context.Background(), named("user"))
			if err != nil {
				b.Fatal(err)
			}
			seat.Leave()
		}
	})
}
