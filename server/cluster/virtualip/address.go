package virtualip

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/patience"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	tickInterval  = 50 * time.Millisecond
	renewInterval = time.Second
	reopenPause   = time.Second
)

// Cluster gives an Address its facts about the servers.
type Cluster struct {
	KnowsLeader func() bool
	// Members returns each server's own address, with a TCP port that is open while its process lives.
	Members func() []netip.AddrPort
}

// Address is this server's part in holding a virtual IP.
type Address struct {
	ip, own netip.Addr
	log     *slog.Logger
	link    *link
	rival   atomic.Pointer[neighbor.MAC]
}

// Open checks that the interface with the server's own address can carry ip.
func Open(ip, own netip.Addr, log *slog.Logger) (*Address, error) {
	l, err := openLink(ip, own)
	if err != nil {
		return nil, err
	}
	return &Address{ip: ip, own: own, log: log.With("address", ip), link: l}, nil
}

// Run competes for the address until ctx ends. The address then stays until Close, so that requests under way can finish.
func (a *Address) Run(ctx context.Context, cluster Cluster) {
	for last := ""; ; {
		if err := a.compete(ctx, cluster); err != nil && err.Error() != last {
			last = err.Error()
			a.log.Warn("this server cannot hold the virtual IP; it keeps trying", "error", err)
		}
		a.rival.Store(nil)
		if !sleep.For(ctx, reopenPause) {
			return
		}
		if l, err := openLink(a.ip, a.own); err == nil { // the interface may have been made anew
			_ = a.Close() // an address that cannot be removed expires
			a.link = l
		}
	}
}

func (a *Address) compete(ctx context.Context, cluster Cluster) (err error) {
	others := servers{}
	processes := patience.Processes{Ports: cluster.Members}
	c := contender{election: election{self: a.link.ethernet.MAC, delay: rand.N(maxDelay), ended: processes.Ended}, ip: a.ip, own: a.own,
		send: func(m neighbor.Message) error { return a.link.conn.Send(m, others.receivers()...) }}
	var renewed, ticked time.Time
	for ctx.Err() == nil && err == nil {
		held := c.holds
		m, failure := a.link.conn.Receive(ticked.Add(tickInterval))
		now := time.Now()
		if failure == nil {
			others.learn(m.Sender, m.Peer)
			c.hear(now, m)
		} else if !errors.Is(failure, os.ErrDeadlineExceeded) {
			return failure
		}
		if failure != nil || now.Sub(ticked) > heartbeatInterval { // waiting messages come first, unless they never end
			ticked = now
			c.tick(now, cluster.KnowsLeader())
		}
		if c.holds != held || now.Sub(renewed) >= renewInterval {
			renewed = now
			err = a.follow(&c, held)
			others.update(cluster.Members(), a.own, a.link.ethernet)
		}
		if err == nil {
			err = c.speak(now)
		}
	}
	_ = c.heartbeat(time.Now(), standingBy) // spares the others their extra time, as the end of the process does
	return err
}

// follow makes the interface and Rival agree with the election.
func (a *Address) follow(c *contender, held bool) error {
	if rival := c.conflict.Rival(); rival == (neighbor.MAC{}) {
		a.rival.Store(nil)
	} else if a.rival.Swap(&rival) == nil {
		a.log.Warn("another machine also answers for the virtual IP; remove the address from it", "mac", rival.String())
	}
	switch {
	case held && !c.holds:
		a.log.Info("another server holds the virtual IP", "mac", c.holder.String(), "extraTime", c.patience.Extra(time.Now()))
		return a.link.release()
	case !c.holds:
		return nil
	case !held:
		a.log.Info("this server holds the virtual IP")
	}
	return a.link.renew()
}

// Rival returns the MAC of a machine that keeps answering for the address while this server holds it, or nil.
func (a *Address) Rival() *neighbor.MAC { return a.rival.Load() }

// Close removes the address from this machine. Run must have returned.
func (a *Address) Close() error { return errors.Join(a.link.release(), a.link.conn.Close()) }
