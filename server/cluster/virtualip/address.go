package virtualip

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/grace"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	tickInterval  = 50 * time.Millisecond
	renewInterval = time.Second
	reopenDelay   = time.Second
)

// Cluster provides what an Address needs to know about the servers.
type Cluster struct {
	KnowsLeader func() bool
	// Members returns each server's own address, with a TCP port that is open while its process lives.
	Members func() []netip.AddrPort
	// Created is roughly when the cluster was created. With the zero value, the cluster never counts as new.
	Created time.Time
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
// If the link fails, Run logs the error, reopens the link and competes again.
func (a *Address) Run(ctx context.Context, cluster Cluster) {
	lastLogged := ""
	outside := &outsiders{members: cluster.Members, created: cluster.Created, log: a.log}
	for {
		err := a.compete(ctx, cluster, outside)
		if err != nil && err.Error() != lastLogged {
			lastLogged = err.Error()
			a.log.Warn("this server cannot hold the virtual IP; retrying", "error", err)
		}
		a.rival.Store(nil)
		if !sleep.For(ctx, reopenDelay) {
			return
		}
		// If the link cannot be reopened, the old one stays in use, and its next failure leads here again.
		if l, err := openLink(a.ip, a.own); err == nil { // the interface may have been recreated
			_ = a.Close() // an address that cannot be removed expires
			a.link = l
		}
	}
}

// compete takes part in the election until ctx ends or the link fails.
func (a *Address) compete(ctx context.Context, cluster Cluster, outside *outsiders) (err error) {
	others := servers{}
	processes := grace.Processes{Ports: cluster.Members}
	c := contender{
		election:  election{self: a.link.ethernet.MAC, processState: processes.State},
		ip:        a.ip,
		own:       a.own,
		send:      func(m neighbor.Message) error { return a.link.conn.Send(m, others.receivers()...) },
		outsiders: outside,
	}
	var lastRenewal time.Time
	for ctx.Err() == nil && err == nil {
		wasHolder := c.holds
		m, receiveErr := a.link.conn.Receive(c.planTick())
		now := time.Now()
		if receiveErr == nil {
			others.learn(m.Sender, m.Peer)
			c.hear(now, m)
		} else if !errors.Is(receiveErr, os.ErrDeadlineExceeded) {
			return receiveErr
		}
		// Drain queued messages before the next tick, but do not let a flood of them delay it forever.
		if receiveErr != nil || c.tickIsOverdue(now) {
			c.decide(now, cluster.KnowsLeader())
		}
		if c.holds != wasHolder || due(now, lastRenewal, renewInterval) {
			lastRenewal = now
			// An error from follow or speak ends the loop, and is returned after the last heartbeat.
			err = a.follow(&c, wasHolder)
			members := cluster.Members()
			c.delay = delayOf(a.own, members)
			// If the kernel's neighbor table cannot be read, a server with an unknown MAC still gets the broadcasts.
			others.update(members, a.own, a.link.ethernet)
		}
		if err == nil {
			err = c.speak(now)
		}
	}
	// Tell the others that this server is stepping back, so that they take over without waiting their extra time.
	// If the message cannot be sent, they still take over once they miss the heartbeats.
	_ = c.heartbeat(time.Now(), standingBy)
	return err
}

// follow makes the interface and Rival agree with the election.
func (a *Address) follow(c *contender, wasHolder bool) error {
	if rival := c.conflict.Rival(); rival == (neighbor.MAC{}) {
		a.rival.Store(nil)
	} else if a.rival.Swap(&rival) == nil {
		a.log.Warn("another machine also answers for the virtual IP; remove the address from that machine", "mac", rival.String())
	}
	switch {
	case wasHolder && !c.holds && c.outsiders.yielding: // outsiders has logged the reason
		return a.link.release()
	case wasHolder && !c.holds:
		a.log.Info("another server holds the virtual IP", "mac", c.holder.String(), "extraTime", c.grace.Extra(time.Now()))
		return a.link.release()
	case !c.holds:
		return nil
	case !wasHolder:
		a.log.Info("this server holds the virtual IP")
	}
	return a.link.renew()
}

// Rival returns the MAC of a machine that keeps answering for the address while this server holds it, or nil.
func (a *Address) Rival() *neighbor.MAC { return a.rival.Load() }

// Close removes the address from this machine. Run must have returned. The socket is closed even if the address cannot be
// removed.
func (a *Address) Close() error { return errors.Join(a.link.release(), a.link.conn.Close()) }
