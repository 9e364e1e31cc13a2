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
		if err := harness.InNetNS(serverNS, func() (err error) { listener, err = config.Listen(ctx, "tcp4", n.direct.addr); return err }); err != nil {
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
	if err := errors.Join(theirErr, ourErr, compare(ctx, few.direct, [3]target{haproxy, few.holt, many.holt}, table)); err != nil {
		return err
	}
	withFew, fewErr := few.restart(ctx)
	withMany, manyErr := many.restart(ctx)
	table.Rows = append(table.Rows,
		[]string{"memory for an idle connection, bytes", number(theirs), number(ours), fmt.Sprintf("%.2f", ours/theirs), "", ""},
		[]string{"start of a killed agent to the first answer, ms", "", number(withFew), "", number(withMany), ""})
	return errors.Join(fewErr, manyErr)
}

// restart returns the median of three times in milliseconds.
func (n node) restart(ctx context.Context) (float64, error) {
	times, name := make([]time.Duration, 3), n.cluster.Agents()[0].Name
	for i := range times {
		if err := n.cluster.Local.KillProcess(ctx, name); err != nil {
			return 0, err
		}
		start := time.Now()
		if err := errors.Join(n.cluster.Local.Start(ctx, name), n.holt.await(ctx)); err != nil {
			return 0, err
		}
		times[i] = time.Since(start)
	}
	return figures.Percentile(times, 50).Seconds() * 1e3, nil
}

func number(v float64) string {
	if v < 100 {
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// ratio returns the median of the rounds' ratios, which a drift of the machine does not change.
func ratio(a, b []float64) string {
	ratios := make([]float64, len(a))
	for i := range a {
		ratios[i] = a[i] / b[i]
	}
	return fmt.Sprintf("%.2f", figures.Percentile(ratios, 50))
}

// compare adds the medians of the rounds to the table. The proxies take turns in going first.
func compare(ctx context.Context, direct target, proxies [3]target, table *figures.Table) error {
	for _, m := range []struct {
		names []string
		take  func(target) ([]float64, error)
	}{
		{[]string{"small requests a second", "small requests a second and core"}, target.requests},
		{[]string{"new connections a second", "new connections a second and core"}, target.connections},
		{[]string{"one bulk connection, MB a second", "one bulk connection, MB a second and core"}, target.bulk},
		{[]string{"latency added, median, µs"}, func(t target) ([]float64, error) {
			base, baseErr := direct.latency()
			relayed, err := t.latency()
			return []float64{relayed - base}, errors.Join(baseErr, err)
		}},
	} {
		samples := make([][len(proxies)][]float64, len(m.names))
		for turn := range *rounds * len(proxies) {
			side := (turn + turn/len(proxies)) % len(proxies)
			values, err := m.take(proxies[side])
			if err := errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", m.names[0], err)
			}
			for i, v := range values {
				samples[i][side] = append(samples[i][side], v)
			}
		}
		median := func(values []float64) string { return number(figures.Percentile(slices.Clone(values), 50)) }
		for i, name := range m.names {
			haproxy, few, many := samples[i][0], samples[i][1], samples[i][2]
			table.Rows = append(table.Rows, []string{name, median(haproxy), median(few), ratio(few, haproxy), median(many), ratio(many, few)})
		}
	}
	return nil
}
