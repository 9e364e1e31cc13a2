package virtualip

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"time"
)

const (
	tickInterval  = 50 * time.Millisecond
	renewInterval = time.Second
	reopenPause   = time.Second
)

// Address is this server's part in holding a virtual IP.
type Address struct {
	ip, own netip.Addr
	log     *slog.Logger
	link    *link
}

// Open checks that the interface with the server's own address can carry ip.
func Open(ip, own netip.Addr, log *slog.Logger) (*Address, error) {
	l, err := openLink(ip, own)
	if err != nil {
		return nil, err
	}
	return &Address{ip, own, log.With("address", ip), l}, nil
}

// Run competes for the address until ctx ends. The address then stays until Close, so that requests under way can finish.
func (a *Address) Run(ctx context.Context, knowsLeader func() bool) {
	for last := ""; ; {
		if err := a.compete(ctx, knowsLeader); err != nil && err.Error() != last {
			last = err.Error()
			a.log.Warn("this server cannot hold the virtual IP; it keeps trying", "error", err)
		}
		select {
		case <-time.After(reopenPause):
		case <-ctx.Done():
			return
		}
		if l, err := openLink(a.ip, a.own); err == nil { // the interface may have been made anew
			_ = a.Close() // what cannot be removed expires
			a.link = l
		}
	}
}

func (a *Address) compete(ctx context.Context, knowsLeader func() bool) error {
	e := election{self: a.link.device.Attrs().HardwareAddr, delay: rand.N(maxDelay)}
	var renewed, announced time.Time
	for ctx.Err() == nil {
		from, err := a.link.receive(tickInterval)
		if err != nil {
			return err
		}
		now, held := time.Now(), e.holds
		e.step(now, knowsLeader(), from)
		switch {
		case held && !e.holds:
			a.log.Info("another server holds the virtual IP", "mac", from.String())
			err = a.link.release()
		case e.holds && !held:
			a.log.Info("this server holds the virtual IP")
			fallthrough
		case e.holds && now.Sub(renewed) >= renewInterval:
			renewed, err = now, a.link.renew()
		}
		if err == nil && e.claims && now.Sub(announced) >= announceInterval {
			announced, err = now, a.link.announce()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Close removes the address from this machine. Run must have returned.
func (a *Address) Close() error { return errors.Join(a.link.release(), a.link.conn.Close()) }
