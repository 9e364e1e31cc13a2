package main

import (
	"context"
	"slices"
	"time"

	"github.com/holt-project/holt/e2e/harness"
)

// aftermath is how long the clients keep sending once the app has recovered.
const aftermath = time.Second

// hostAction does something to a host of the cluster.
type hostAction func(ctx context.Context, host string) error

func (t *trial) powerCuts(ctx context.Context) error {
	for round := range t.cuts {
		victim := t.victim(round).Name
		if err := t.powerCut(ctx, victim); err != nil {
			return err
		}
		if err := t.bringBack(ctx, t.cluster.Local.Start, victim); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) powerCut(ctx context.Context, victim string) error {
	connections, err := t.spreadAndConnect(ctx)
	if err != nil {
		return err
	}
	defer connections.close()
	var recovery, reset time.Duration
	err = t.underLoad(ctx, t.app.allClients(), func() error {
		lost := time.Now() // Kill cuts the cable first, and then takes a while to clean up
		if err := t.cluster.Local.Kill(ctx, victim); err != nil {
			return err
		}
		recovery = t.awaitRecovery(ctx, victim, lost)
		harness.Sleep(ctx, aftermath)
		reset = connections.awaitResets(ctx, victim, lost)
		return nil
	})
	if err != nil {
		return err
	}
	t.logf("%s: resets after %s, all replicas after %s", victim, reset.Round(time.Millisecond), recovery.Round(time.Millisecond))
	t.table.AddToWorst(t.row("open connections to that node, until they are reset"), holt, reset, waitLimit)
	t.addWrongResets(connections, victim)
	t.table.AddTimes(t.row("until all replicas are ready again"), holt, recovery)
	t.table.AddToWorst(t.row("until all replicas are ready again, longest"), holt, recovery, waitLimit)
	return nil
}

func (t *trial) spreadAndConnect(ctx context.Context) (openConnections, error) {
	pods, err := t.app.spread(ctx)
	if err != nil {
		return nil, err
	}
	return t.app.connect(ctx, pods)
}

// awaitRecovery returns how long after the loss of a node the app had all its replicas again, or waitLimit if it took longer.
func (t *trial) awaitRecovery(ctx context.Context, victim string, lost time.Time) time.Duration {
	ctx, cancel := context.WithDeadline(ctx, lost.Add(waitLimit))
	defer cancel()
	if err := t.app.awaitReplicasWithout(ctx, victim); err != nil {
		t.logf("%v", err)
		return waitLimit
	}
	return time.Since(lost)
}

// bringBack repairs a host, and waits until its node is Ready.
func (t *trial) bringBack(ctx context.Context, repair hostAction, victim string) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	if err := repair(ctx, victim); err != nil {
		return err
	}
	return t.cluster.AwaitNode(ctx, victim, true)
}

func (t *trial) freezes(ctx context.Context) error {
	for round := range t.Rounds {
		victim := t.victim(round).Name
		if _, err := t.app.spread(ctx); err != nil {
			return err
		}
		err := t.underLoad(ctx, []audience{t.app.ingressClients()}, func() error {
			frozen := time.Now()
			if err := t.cluster.Local.Pause(ctx, victim); err != nil {
				return err
			}
			t.awaitRecovery(ctx, victim, frozen)
			harness.Sleep(ctx, aftermath)
			return nil
		})
		if err != nil {
			return err
		}
		if err := t.bringBack(ctx, t.cluster.Local.Resume, victim); err != nil {
			return err
		}
	}
	return nil
}

// slowLinks makes no node fail, so every broken connection is a false alarm.
func (t *trial) slowLinks(ctx context.Context) error {
	const roundLength = 20 * time.Second
	for _, host := range slices.Concat(t.cluster.Servers(), t.cluster.Agents()) {
		line, err := harness.SlowDown(host)
		if err != nil {
			return err
		}
		defer line.Close()
	}
	connections, err := t.spreadAndConnect(ctx)
	if err != nil {
		return err
	}
	defer connections.close()
	err = t.underLoad(ctx, t.app.allClients(), func() error {
		harness.Sleep(ctx, time.Duration(t.Rounds)*roundLength)
		return nil
	})
	if err != nil {
		return err
	}
	t.addWrongResets(connections, "")
	return nil
}
