package fairness_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/fairness"
)

func named(name string, groups ...string) fairness.Flow {
	return fairness.FlowOf(context.Background(), auth.User{Name: name, Groups: groups})
}

func accountName(namespace string, i int) string {
	return fmt.Sprintf("%s%s:s%d", auth.ServiceAccountPrefix, namespace, i)
}

func account(namespace string, i int) fairness.Flow { return named(accountName(namespace, i)) }

func TestANamespaceGetsOneShareOfAGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		single := &client{name: accountName("shop", 0), loops: 20, takes: 100 * time.Millisecond}
		clients := []*client{single}
		for i := range 10 {
			clients = append(clients, &client{name: accountName("shop-2", i), loops: 6 + 5*i, takes: 100 * time.Millisecond})
		}
		run(t, limits, clients...)
		if single.served < 390 {
			t.Errorf("the namespace with one account was served %d times, want half of 800", single.served)
		}
		for _, c := range clients[1:] {
			if c.served < 35 || c.served > 45 {
				t.Errorf("%s was served %d times, want a tenth of its namespace's 400", c.name, c.served)
			}
		}
	})
}

// takers have a function for each type of limit, which takes one seat for good and reports whether it got one.
var takers = map[string]func(fairness.Limits) func(fairness.Flow) bool{
	"gate": func(l fairness.Limits) func(fairness.Flow) bool {
		gate := fairness.New(l)
		return func(flow fairness.Flow) bool {
			_, err := gate.Enter(context.Background(), flow)
			return err == nil
		}
	},
	"quota": func(l fairness.Limits) func(fairness.Flow) bool {
		quota := fairness.NewQuota(l)
		return func(flow fairness.Flow) bool { return quota.Take(flow, 1) }
	},
}

// onlyRoot allows the user root everything.
type onlyRoot struct{}

func (onlyRoot) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	return a.User.Name == "root" || a.Verb != "*", ""
}

func withRoles(name string) fairness.Flow {
	user := auth.User{Name: name}
	return fairness.FlowOf(fairness.WithAdministrator(context.Background(), onlyRoot{}, user), user)
}

func TestReserves(t *testing.T) {
	for name, newTaker := range takers {
		t.Run(name, func(t *testing.T) {
			take := newTaker(fairness.Limits{Seats: 32, Share: 16, Reserve: 8})
			want := func(who string, seats int, flow func(i int) fairness.Flow) {
				t.Helper()
				got := 0
				for got < 100 && take(flow(got)) {
					got++
				}
				if got != seats {
					t.Errorf("%s got %d seats, want %d", who, got, seats)
				}
			}
			want("one account", 16, func(int) fairness.Flow { return account("hog", 0) })
			want("the other accounts of its namespace", 16, func(i int) fairness.Flow { return account("hog", 1+i) })
			want("another namespace", 2, func(i int) fairness.Flow { return account("shop", i) })
			want("one node", 2, func(int) fairness.Flow { return named("system:node:first", auth.NodesGroup) })
			want("other nodes", 4, func(i int) fairness.Flow { return named(fmt.Sprint("system:node:", i), auth.NodesGroup) })
			want("a user without cluster-admin", 0, func(int) fairness.Flow { return withRoles("ann") })
			administrators := []fairness.Flow{named("admin", auth.AdminGroup), withRoles("root")}
			want("the administrators", 8, func(i int) fairness.Flow { return administrators[i%2] })
		})
	}
}

func TestAFullQueueMakesRoomForAnotherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := fairness.New(fairness.Limits{Seats: 1, Share: 1, Queue: 4, QueueShare: 2, Wait: time.Minute})
		seat, err := gate.Enter(t.Context(), account("hog", 0))
		if err != nil {
			t.Fatal(err)
		}
		results := make(chan string, 5)
		enter := func(namespace string, i int) {
			go func() {
				seat, err := gate.Enter(t.Context(), account(namespace, i))
				results <- fmt.Sprint(namespace, " ", err)
				if err == nil {
					seat.Leave()
				}
			}()
			synctest.Wait()
		}
		for i := range 4 {
			enter("hog", i)
		}
		enter("shop", 0)
		seat.Leave()
		for _, want := range []string{"hog too many requests", "shop <nil>", "hog <nil>", "hog <nil>", "hog <nil>"} {
			if got := <-results; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

// openStreams records the streams that a test has opened.
type openStreams struct {
	all      *fairness.Streams
	contexts []context.Context
	streams  []*fairness.Stream
}

// fill opens streams until one is rejected, and returns their number.
func (o *openStreams) fill(flow func(i int) fairness.Flow) int {
	for i := range 1000 {
		ctx, stream, err := o.all.Open(context.Background(), flow(i))
		if errors.Is(err, fairness.ErrBusy) {
			return i
		}
		o.contexts = append(o.contexts, ctx)
		o.streams = append(o.streams, stream)
	}
	return 1000
}

func (o *openStreams) evicted() (indexes []int) {
	for i, ctx := range o.contexts {
		if fairness.Evicted(ctx) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func TestANewcomerEvictsTheNewestStreamsOfTheLargestNamespace(t *testing.T) {
	o := &openStreams{all: fairness.NewStreams(fairness.Limits{Seats: 8, Share: 4})}
	steps := []struct {
		who     string
		flow    func(i int) fairness.Flow
		opened  int
		evicted string
	}{
		{"an account", func(int) fairness.Flow { return account("hog", 0) }, 4, "[]"},
		{"a second account", func(int) fairness.Flow { return account("hog", 1) }, 4, "[]"},
		{"another namespace", func(i int) fairness.Flow { return account("shop", i) }, 4, "[2 3 6 7]"},
		{"an evicted account", func(int) fairness.Flow { return account("hog", 0) }, 0, "[2 3 6 7]"},
	}
	for _, step := range steps {
		opened := o.fill(step.flow)
		evicted := fmt.Sprint(o.evicted())
		if opened != step.opened || evicted != step.evicted {
			t.Fatalf("%s opened %d streams and %s are evicted, want %d and %s", step.who, opened, evicted, step.opened, step.evicted)
		}
	}
	for _, stream := range o.streams {
		stream.Close()
	}
	reopened := o.fill(func(i int) fairness.Flow { return account("hog", i) })
	if reopened != 8 {
		t.Errorf("%d streams were opened after all had been closed, want 8", reopened)
	}
}

func TestAnAccountCannotKeepAllStreamsOfItsNamespace(t *testing.T) {
	o := &openStreams{all: fairness.NewStreams(fairness.Limits{Seats: 8, Share: 4})}
	o.fill(func(int) fairness.Flow { return account("other", 0) })
	o.fill(func(int) fairness.Flow { return account("shop", 0) })
	opened := o.fill(func(int) fairness.Flow { return account("shop", 1) })
	evicted := fmt.Sprint(o.evicted())
	if opened != 2 || evicted != "[6 7]" {
		t.Errorf("the second account opened %d streams and %s are evicted, want 2 and [6 7]", opened, evicted)
	}
}

func TestEvictedStreamsThatStayOpenAreBounded(t *testing.T) {
	all := fairness.NewStreams(fairness.Limits{Seats: 4, Share: 4})
	hog := &openStreams{all: all}
	for range 10 {
		hog.fill(func(int) fairness.Flow { return account("hog", 0) })
		accomplice := &openStreams{all: all}
		accomplice.fill(func(int) fairness.Flow { return account("accomplice", 0) })
		for _, stream := range accomplice.streams {
			stream.Close()
		}
	}
	if len(hog.streams) != 8 {
		t.Errorf("%d streams are open, want 4 with a seat and 4 evicted", len(hog.streams))
	}
}
