package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// node is an agent with two pods. The client and the server run in this process, inside the pods' network namespaces.
type node struct {
	cluster      *harness.Cluster
	direct, holt target
}

// withNode calls measure with a cluster that has this many Services.
func withNode(ctx context.Context, services int, measure func(context.Context, node) error) error {
	return withCluster(ctx, fmt.Sprint(services), 1, func(ctx context.Context, c *harness.Cluster) error {
		_, clientNS, clientErr := startPod(ctx, c, "client")
		serverIP, serverNS, serverErr := startPod(ctx, c, "server")
		all, err := c.Local.Hosts(ctx)
		if err := errors.Join(clientErr, serverErr, err); err != nil {
			return err
		}
		agent := all[slices.IndexFunc(all, func(h localcluster.Host) bool { return h.Role == localcluster.RoleAgent })].PID
		n := node{c, target{netNS: clientNS, addr: fmt.Sprint(serverIP, ":", echoPort)}, target{netNS: clientNS, pid: agent}}
		var listener net.Listener
		config := net.ListenConfig{KeepAlive: -1}
		config.SetMultipathTCP(false)
		if err := harness.InNetNS(serverNS, func() (err error) {
			listener, err = config.Listen(ctx, "tcp4", n.direct.addr)
			return err
		}); err != nil {
			return err
		}
		defer listener.Close()
		go serve(listener)
		if n.holt.addr, err = addServices(ctx, c, clientNS, services); err != nil {
			return err
		}
		return measure(ctx, n)
	})
}

// measureTraffic compares HAProxy and Holt on the node with few Services, and Holt on both nodes.
func measureTraffic(ctx context.Context, few, many node, table *figures.Table) error {
	pid, stop, err := startHAProxy(ctx, few.holt.pid, few.direct.addr)
	if err != nil {
		return err
	}
	defer stop()
	haproxy := target{few.holt.netNS, haproxyAddr, pid}
	if err := haproxy.await(ctx); err != nil {
		return err
	}
	theirs, theirErr := haproxy.idleMemory() // first, because later the heaps have room to spare
	ours, ourErr := few.holt.idleMemory()
	proxies := [3]target{holtColumn: few.holt, haproxyColumn: haproxy, manyColumn: many.holt}
	if err := errors.Join(theirErr, ourErr, compare(ctx, proxies, table)); err != nil {
		return err
	}
	table.AddReading("memory for an idle connection", holtColumn, figures.Bytes, ours)
	table.AddReading("memory for an idle connection", haproxyColumn, figures.Bytes, theirs)
	return errors.Join(few.restart(ctx, table, holtColumn), many.restart(ctx, table, manyColumn))
}

// restart kills the agent and starts it again, in each round.
func (n node) restart(ctx context.Context, table *figures.Table, column int) error {
	name := n.cluster.Agents()[0].Name
	for range settings.Rounds {
		if err := n.cluster.Local.KillProcess(ctx, name); err != nil {
			return err
		}
		start := time.Now()
		if err := errors.Join(n.cluster.Local.Start(ctx, name), n.holt.await(ctx)); err != nil {
			return err
		}
		table.AddTimes("start of a killed agent to the first answer", column, time.Since(start))
	}
	return nil
}

// compare adds the rounds to the table. The proxies take turns in going first.
func compare(ctx context.Context, proxies [3]target, table *figures.Table) error {
	for _, m := range []struct {
		names []string
		unit  figures.Unit
		take  func(target) ([]float64, error)
	}{
		{[]string{"small requests a second", "small requests a second and core"}, figures.Count, target.requests},
		{[]string{"new connections a second", "new connections a second and core"}, figures.Count, target.connections},
		{[]string{"one bulk connection, MB a second", "one bulk connection, MB a second and core"}, figures.Count, target.bulk},
		{[]string{"round trip of one request"}, figures.Seconds, target.latency},
	} {
		for turn := range settings.Rounds * len(proxies) {
			side := (turn + turn/len(proxies)) % len(proxies)
			values, err := m.take(proxies[side])
			if err := errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", m.names[0], err)
			}
			for i, v := range values {
				table.Add(m.names[i], side, m.unit, v)
			}
		}
	}
	return nil
}
