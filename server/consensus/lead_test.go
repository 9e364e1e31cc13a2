package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

func TestLead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, steady)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	started := make(chan *server)
	var wg sync.WaitGroup
	for _, s := range c.servers {
		wg.Go(func() {
			s.Lead(ctx, func(ctx context.Context) {
				select {
				case started <- s:
				case <-ctx.Done():
					return
				}
				<-ctx.Done()
			})
		})
	}
	for i := range 20 {
		var s *server
		select {
		case s = <-started:
		case <-c.ctx().Done():
			t.Fatal("nobody leads")
		}
		name := fmt.Sprint("k", i)
		if i > 0 && value(s.store, fmt.Sprint("k", i-1)) == "" {
			t.Fatalf("cycle %d: %s runs its services before it has applied everything", i, s.name)
		}
		if _, err := s.Propose(c.ctx(), []fsm.Op{create(t, name, "v")}); err != nil {
			t.Fatal(err)
		}
		if err := s.TransferLeadership(c.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wg.Wait() // and goleak counts what is left
}

func TestCloseEndsServices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	s := c.servers[0]
	started := make(chan struct{})
	ended := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		s.Lead(context.Background(), func(ctx context.Context) {
			close(started)
			<-ctx.Done()
			close(ended)
		})
	})
	<-started
	c.stop(s)
	select {
	case <-ended:
	default:
		t.Error("Close has returned before the services")
	}
	wg.Wait()
}

func TestMembership(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, steady)
	leader := c.leader()
	for _, s := range c.servers { // again: nothing to do
		if err := leader.Join(c.ctx(), s.name, s.address); err != nil {
			t.Errorf("join %s again: %v", s.name, err)
		}
	}
	if m := leader.Members(); len(m) != 3 || !m[0].Voter {
		t.Fatalf("members: %+v", m)
	}
	gone := c.followers()[0]
	if err := gone.Join(c.ctx(), "x", "127.0.0.1:1"); !errors.Is(err, consensus.ErrNotLeader) {
		t.Errorf("join through a follower: %v", err)
	}
	if err := leader.Join(c.ctx(), "nobody", "127.0.0.1:1"); !errors.Is(err, consensus.ErrUnreachable) {
		t.Errorf("join of a server that is not there: %v", err)
	}
	if err := leader.Join(c.ctx(), "another", gone.address); !errors.Is(err, consensus.ErrUnreachable) {
		t.Errorf("join under a wrong name: %v", err)
	}

	// A live server keeps its name; a dead one may come back at another address.
	old := gone.address
	twin := &server{name: gone.name, address: freshAddress(), dir: t.TempDir()}
	c.start(twin)
	if err := leader.Join(c.ctx(), twin.name, twin.address); !errors.Is(err, consensus.ErrNameTaken) {
		t.Errorf("join under the name of a live server: %v", err)
	}
	c.net.isolate(twin.address, true)
	c.stop(twin)
	c.kill(gone)
	gone.address = freshAddress()
	c.start(gone)
	if err := c.leader().Join(c.ctx(), gone.name, gone.address); err != nil || gone.address == old {
		t.Fatalf("join from %s after %s: %v", gone.address, old, err)
	}
	c.write(create(t, "x", "1"))
	c.sameDigest()

	for range 2 {
		if err := c.leader().Group().Remove(c.ctx(), gone.name); err != nil {
			t.Errorf("remove: %v", err)
		}
	}
	if m := c.leader().Members(); len(m) != 2 {
		t.Errorf("members after the removal: %+v", m)
	}
}

// TestSettle shows what quota accounting on the leader needs: after Settle the store has all of earlier terms, and an
// empty proposal is answered after those that came before it.
func TestSettle(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, steady)
	if _, err := c.followers()[0].Settle(c.ctx()); !errors.Is(err, consensus.ErrNotLeader) {
		t.Errorf("on a follower: %v", err)
	}
	last := uint64(0)
	for i := range 5 {
		s := c.leader()
		term, err := s.Settle(c.ctx())
		if err != nil || term <= last {
			t.Fatalf("term %d after %d: %v", term, last, err)
		}
		last = term
		if i > 0 && value(s.store, fmt.Sprint("s", i-1)) == "" {
			t.Error("the store lacks what was committed in an earlier term")
		}
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := s.Propose(c.ctx(), []fsm.Op{create(t, fmt.Sprint("s", i), "v")}); err != nil {
				t.Error(err)
			}
		})
		if results, err := s.Propose(c.ctx(), nil); err != nil || len(results) != 0 {
			t.Errorf("an empty proposal: %v, %v", results, err)
		}
		wg.Wait()
		for in, want := range map[uint64]error{term: nil, term - 1: consensus.ErrNotLeader} {
			op := create(t, fmt.Sprint("t", in), "v")
			op.IfTerm = in
			if _, err := s.Propose(c.ctx(), []fsm.Op{op}); !errors.Is(err, want) {
				t.Errorf("an op of term %d in term %d: %v", in, term, err)
			}
		}
		if err := s.TransferLeadership(c.ctx()); err != nil {
			t.Fatal(err)
		}
	}
}
