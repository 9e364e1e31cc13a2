package consensustest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

const (
	// waitTimeout limits every wait. It is generous, because these tests do not measure speed.
	waitTimeout = time.Minute
	// raftTimeout is long enough that servers keep their leader on a machine that is busy with other tests.
	raftTimeout = 2 * time.Second
)

// Server is one server of a cluster.
type Server struct {
	*consensus.Server
	Name  string
	Store *fsm.Store
}

// Cluster is a set of servers that form one Raft cluster.
type Cluster struct {
	t       testing.TB
	servers []*Server
}

// Start starts size servers, each with a store of its own, and closes them when the test ends.
func Start(t testing.TB, size int, store func() *fsm.Store) *Cluster {
	t.Helper()
	c := &Cluster{t: t}
	t.Cleanup(c.close)
	for i := range size {
		c.start(fmt.Sprintf("s%d", i), store())
	}
	return c
}

func (c *Cluster) start(name string, store *fsm.Store) {
	c.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		c.t.Fatal(err)
	}
	first := len(c.servers) == 0
	address := listener.Addr().String()
	member, err := consensus.Open(consensus.Config{
		Name:      name,
		Address:   address,
		Cluster:   "test",
		DataDir:   c.t.TempDir(),
		Transport: loopback{listener},
		Bootstrap: first,
		Timing:    consensus.Timing{Heartbeat: raftTimeout, Election: raftTimeout, Lease: raftTimeout},
		Log:       slog.New(slog.DiscardHandler),
		Fatal:     func(err error) { c.t.Errorf("%s: fatal: %v", name, err) },
	}, store)
	if err != nil {
		c.t.Fatal(err)
	}
	c.servers = append(c.servers, &Server{member, name, store})
	if first {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := c.Leader().Join(ctx, name, address); err != nil {
		c.t.Fatalf("join %s: %v", name, err)
	}
	if err := c.Leader().Group().Promote(ctx, name); err != nil {
		c.t.Fatalf("promote %s: %v", name, err)
	}
}

func (c *Cluster) close() {
	canceled, cancel := context.WithCancel(context.Background())
	cancel() // skip the leadership transfer, because all servers are stopping
	for _, s := range c.servers {
		if err := s.Close(canceled); err != nil {
			c.t.Errorf("close %s: %v", s.Name, err)
		}
	}
}

// Leader waits until a server leads, and returns it.
func (c *Cluster) Leader() *Server {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	observer := c.servers[0]
	for ctx.Err() == nil {
		changed := observer.LeaderChanged()
		if err := observer.Linearize(ctx); err == nil {
			name, _, _ := observer.Leader()
			for _, s := range c.servers {
				if s.Name == name {
					return s
				}
			}
		}
		select {
		case <-changed:
		case <-time.After(raftTimeout / 10): // a leader that was briefly silent comes back without a change event
		case <-ctx.Done():
		}
	}
	c.t.Fatal("no server leads")
	return nil
}

// Followers returns the servers that are not the leader, once each of them has applied all writes so far.
func (c *Cluster) Followers() []*Server {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	leader := c.Leader()
	var others []*Server
	for _, s := range c.servers {
		if s == leader {
			continue
		}
		if err := s.Linearize(ctx); err != nil {
			c.t.Fatalf("%s: %v", s.Name, err)
		}
		others = append(others, s)
	}
	return others
}

// loopback is a consensus.Transport without TLS.
type loopback struct{ net.Listener }

// Dial implements consensus.Transport.
func (loopback) Dial(address string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, timeout)
}
