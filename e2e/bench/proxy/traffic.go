package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// measureTraffic runs the client and the server in this process, inside the network namespaces of two pods.
func measureTraffic(ctx context.Context, c *harness.Cluster, table *figures.Table) error {
	_, clientNS, clientErr := startPod(ctx, c, "client")
	serverIP, serverNS, serverErr := startPod(ctx, c, "server")
	all, err := c.Local.Hosts(ctx)
	if err := errors.Join(clientErr, serverErr, err); err != nil {
		return err
	}
	agent := all[slices.IndexFunc(all, func(h localcluster.Host) bool { return h.Role == localcluster.RoleAgent })].PID
	direct := target{netNS: clientNS, addr: fmt.Sprint(serverIP, ":", echoPort)}
	var listener net.Listener
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	if err := harness.InNetNS(serverNS, func() (err error) { listener, err = config.Listen(ctx, "tcp4", direct.addr); return err }); err != nil {
		return err
	}
	defer listener.Close()
	go serve(listener)
	pid, stop, err := startHAProxy(ctx, agent, direct.addr)
	if err != nil {
		return err
	}
	defer stop()

	haproxy, holt := target{clientNS, haproxyAddr, pid}, target{netNS: clientNS, pid: agent}
	holt.addr, err = addServices(ctx, c, clientNS, 0, fewServices)
	if err := errors.Join(err, haproxy.await(ctx)); err != nil {
		return err
	}
	theirs, theirErr := haproxy.idleMemory() // first, because later the heaps have room to spare
	ours, ourErr := holt.idleMemory()
	few, err := compare(ctx, direct, haproxy, holt)
	if err := errors.Join(theirErr, ourErr, err); err != nil {
		return err
	}
	for _, r := range slices.Concat(few, []row{{"memory for an idle connection, bytes", theirs, ours}}) {
		table.Rows = append(table.Rows, append(r.cells(fewServices), ""))
	}
	if *services <= fewServices {
		return nil
	}
	if holt.addr, err = addServices(ctx, c, clientNS, fewServices, *services); err != nil {
		return err
	}
	many, err := compare(ctx, direct, haproxy, holt)
	for i, r := range many {
		table.Rows = append(table.Rows, append(r.cells(*services), fmt.Sprintf("%.2f", r.holt/few[i].holt)))
	}
	return err
}

type row struct {
	name          string
	haproxy, holt float64
}

func (r row) cells(services int) []string {
	format := "%.0f"
	if r.holt < 100 {
		format = "%.1f"
	}
	return []string{r.name, fmt.Sprint(services), fmt.Sprintf(format, r.haproxy), fmt.Sprintf(format, r.holt), fmt.Sprintf("%.2f", r.holt/r.haproxy)}
}

// compare returns the medians of the rounds. The proxies take turns in going first.
func compare(ctx context.Context, direct, haproxy, holt target) ([]row, error) {
	var rows []row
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
		samples := make([][2][]float64, len(m.names))
		for round := range *rounds {
			for _, side := range []int{round % 2, 1 - round%2} {
				values, err := m.take([]target{haproxy, holt}[side])
				if err := errors.Join(err, ctx.Err()); err != nil {
					return nil, fmt.Errorf("%s: %w", m.names[0], err)
				}
				for i, v := range values {
					samples[i][side] = append(samples[i][side], v)
				}
			}
		}
		for i, name := range m.names {
			rows = append(rows, row{name, figures.Percentile(samples[i][0], 50), figures.Percentile(samples[i][1], 50)})
		}
	}
	return rows, nil
}
