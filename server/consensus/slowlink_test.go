package consensus_test

import (
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/consensus"
)

// idleCommit is the least time between an idle leader's messages. The library adds up to the same again, at random.
const idleCommit = 500 * time.Millisecond

// pipes is a network in memory, for virtual time. Connections to the server s2 carry rate bytes a second.
type pipes struct {
	rate  atomic.Int64 // 0 is no limit
	sent  atomic.Int64 // under the limit
	ports sync.Map     // *port by address
}

type port struct {
	net    *pipes
	slow   bool
	conns  chan net.Conn
	closed chan struct{}
}

func (n *pipes) attach(c *consensus.Config) {
	_ = c.Transport.Close()
	p := &port{net: n, slow: c.Name == "s2", conns: make(chan net.Conn), closed: make(chan struct{})}
	n.ports.Store(c.Address, p)
	c.Transport = p
	c.Timing.Commit = idleCommit
	steady(c)
}

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *port) Close() error {
	close(p.closed)
	return nil
}

func (p *port) Dial(address string, _ time.Duration) (net.Conn, error) {
	found, _ := p.net.ports.Load(address)
	to := found.(*port)
	mine, theirs := net.Pipe()
	select {
	case to.conns <- theirs:
	case <-to.closed:
		return nil, net.ErrClosed
	}
	if to.slow {
		return &throttled{mine, p.net}, nil
	}
	return mine, nil
}

type throttled struct {
	net.Conn
	net *pipes
}

func (c *throttled) Write(p []byte) (n int, err error) {
	for packet := range slices.Chunk(p, 16<<10) {
		if rate := c.net.rate.Load(); rate > 0 {
			time.Sleep(time.Duration(len(packet)) * time.Second / time.Duration(rate))
			c.net.sent.Add(int64(len(packet)))
		}
		m, err := c.Conn.Write(packet)
		n += m
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// noise is n bytes that do not compress.
func noise(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return string(b)
}

// behindSlowLink runs test with three servers, of which the last is down. It returns behind a link of rate bytes a second.
func behindSlowLink(t *testing.T, rate int64, tune func(*consensus.Config), test func(c *cluster, slow *server, n *pipes)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // the library's last goroutines end with their timeouts
		n := &pipes{}
		c := newCluster(t, 3, func(cfg *consensus.Config) {
			n.attach(cfg)
			tune(cfg)
		})
		c.stop(c.servers[2])
		n.rate.Store(rate)
		test(c, c.servers[2], n)
	})
}

func TestFollowerBehindASlowLinkCatchesUp(t *testing.T) {
	for name, test := range map[string]struct{ rate, entries, size int }{
		"many entries":             {2 << 20, 30, 500 << 10},
		"one entry takes 1 minute": {48 << 10, 2, 3 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			behindSlowLink(t, int64(test.rate), func(*consensus.Config) {}, func(c *cluster, slow *server, n *pipes) {
				for i := range test.entries {
					c.write(create(t, fmt.Sprint(i), noise(test.size)))
				}
				c.start(slow)
				time.Sleep(3 * time.Minute)
				gap := int64(test.entries * test.size)
				got := slow.store.View().Len()
				sent := n.sent.Load()
				if got != test.entries || sent > gap*3/2 {
					t.Errorf("the follower has %d of %d objects, after %d bytes were sent for a gap of %d", got, test.entries, sent, gap)
				}
			})
		})
	}
}

// The leader takes several snapshots during the transfer, and would cut the log far behind the one that is on its way.
func TestSnapshotOverASlowLinkIsSentOnce(t *testing.T) {
	const (
		objects = 4
		size    = 500 << 10
	)
	tune := func(c *consensus.Config) {
		c.SnapshotThreshold = 10
		c.SnapshotTrailing = 2
		c.SnapshotInterval = 2 * time.Second
	}
	behindSlowLink(t, 40<<10, tune, func(c *cluster, slow *server, n *pipes) {
		for i := range objects {
			c.write(create(t, fmt.Sprint(i), noise(size)))
		}
		c.write(create(t, "counter", ""), create(t, "other", ""))
		c.write(update(t, "other", "1"))
		if err := c.leader().Snapshot(c.ctx()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute) // the leader gives up the entries that it had read for the follower
		c.start(slow)
		for i := range 80 {
			c.write(update(t, "counter", fmt.Sprint(i)))
			time.Sleep(time.Second)
		}
		time.Sleep(2 * idleCommit) // the follower learns of the last commit with the leader's next message
		got := value(slow.store, "counter")
		sent := n.sent.Load()
		if got != "79" || sent > objects*size*3/2 {
			t.Errorf("the follower is at write %q of 79, after %d bytes were sent for a state of %d", got, sent, objects*size)
		}
	})
}

func TestFollowerGivesUpAStalledSnapshot(t *testing.T) {
	tune := func(c *consensus.Config) { c.SnapshotTrailing = 1 }
	behindSlowLink(t, 40<<10, tune, func(c *cluster, slow *server, n *pipes) {
		c.write(create(t, "large", noise(2<<20)))
		c.write(create(t, "last", "1"))
		for _, s := range c.servers[:2] {
			if err := s.Snapshot(c.ctx()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		c.start(slow)
		for n.sent.Load() < 512<<10 {
			time.Sleep(time.Second)
		}
		n.rate.Store(16 << 10 / 300) // the next packet takes five minutes
		time.Sleep(time.Second)
		n.rate.Store(0)
		time.Sleep(35 * time.Second)
		if name, _, _ := slow.Leader(); name == "" {
			t.Error("the follower hears no leader 35 s after the sender of a snapshot has stalled")
		}
		time.Sleep(6 * time.Minute)
		c.sameDigest()
	})
}
