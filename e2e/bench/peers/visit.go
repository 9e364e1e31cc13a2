package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/hollow"
	"github.com/holt-project/holt/e2e/bench/peers/side"
	"github.com/holt-project/holt/e2e/bench/peers/work"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// clients is how many work at a time.
	clients = 32
	// patience bounds a visit: beyond it something hangs.
	patience = 20 * time.Minute
)

// Namespaces of the work.
const (
	workSpace  = "work"
	podSpace   = "pods"
	watchSpace = "watched"
)

// visit is one side, running, in one round.
type visit struct {
	options
	table   *figures.Table
	side    int
	cluster *side.Cluster
	load    work.Load
	hollow  *hollow.Nodes // nil unless the plan has nodes
	// startTime is how long the cluster took to accept its first write.
	startTime time.Duration
}

// follow starts an empty cluster in a new folder below parent, and takes the plan's measures.
func (v *visit) follow(ctx context.Context, p plan, parent string) (err error) {
	dir, err := os.MkdirTemp(parent, "cluster-")
	if err != nil {
		return err
	}
	switch {
	case v.side == ours:
		v.cluster = side.Holt(v.holt, dir, p.servers)
	case p.nodes > 0:
		v.cluster, err = side.KubernetesAtWork(peersDir, dir)
	default:
		v.cluster, err = side.Kubernetes(filepath.Join(peersDir, "apiserver"), filepath.Join(peersDir, "etcd"), dir, p.servers)
	}
	if err != nil {
		return err
	}
	defer func() {
		v.disconnect()
		v.cluster.Stop()
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := v.start(ctx); err != nil {
		return err
	}
	if p.nodes > 0 {
		nodes := p.nodes
		renewal := hollow.Renewal
		if p.theirNodes > 0 && v.side == theirs {
			nodes = p.theirNodes
		} else if p.theirNodes > 0 {
			renewal = patience
		}
		if v.hollow, err = hollow.Start(ctx, v.load.Clients, nodes/v.nodeDivisor, renewal); err != nil {
			return err
		}
		defer func() {
			// The nodes must stop after a failed measurement too, but that failure is the one to report.
			stopErr := v.hollow.Stop()
			if err == nil {
				err = stopErr
			}
		}()
	}
	for _, m := range p.measures {
		if err := m.take(v, ctx); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	sync, err := figures.Sync(dir)
	v.table.AddTimes("the disk: a sync of 4 KiB", v.side, sync)
	return err
}

// start takes the time from the start of the processes until they are ready and a write is accepted.
func (v *visit) start(ctx context.Context) error {
	begun := time.Now()
	if err := v.cluster.Start(ctx); err != nil {
		return err
	}
	if err := v.cluster.Ready(ctx); err != nil {
		return err
	}
	if err := v.connect(); err != nil {
		return err
	}
	if err := v.firstWrite(ctx); err != nil {
		return err
	}
	v.startTime = time.Since(begun)
	return v.makeNamespaces(ctx)
}

// makeNamespaces makes the namespaces of the work.
func (v *visit) makeNamespaces(ctx context.Context) error {
	for _, namespace := range []string{workSpace, podSpace, watchSpace} {
		if _, err := v.load.Clients[0].Do(ctx, work.CreateNamespace(namespace)); err != nil {
			return err
		}
	}
	return nil
}

// firstWrite creates a namespace, again and again until one is accepted: other kinds need one that is there.
func (v *visit) firstWrite(ctx context.Context) error {
	for try := 0; ; try++ {
		_, err := v.load.Clients[0].Do(ctx, work.CreateNamespace(fmt.Sprint("start-", try)))
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no write was accepted: %w", err)
		case <-time.After(side.Pause):
		}
	}
}

// connect makes the clients, spread over all servers.
func (v *visit) connect() error {
	urls := v.cluster.APIs()
	v.load = work.Load{WarmUp: v.warmUp, Window: v.window, CPU: v.cluster.CPU}
	for i := range clients {
		c, err := work.NewClient(urls[i%len(urls)], v.cluster.TLS())
		if err != nil {
			return err
		}
		v.load.Clients = append(v.load.Clients, c)
	}
	return nil
}

func (v *visit) disconnect() {
	for _, c := range v.load.Clients {
		c.Close()
	}
}

// pause leaves the cluster alone.
func pause(ctx context.Context, d time.Duration) error {
	harness.Sleep(ctx, d)
	return ctx.Err()
}
