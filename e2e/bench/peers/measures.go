package main

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/peers/work"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	watches = 200
	// steadyChanges a second are what the time to a delivery is taken at: well below what either side can do.
	steadyChanges = 50
)

// What is worked on.
var (
	allPods  = work.InNamespace(podSpace, "pods", "pod-")
	working  = work.InNamespace(workSpace, "configmaps", "work-")
	byToken  = work.InNamespace(workSpace, "configmaps", "token-")
	changing = work.InNamespace(watchSpace, "configmaps", "change-")
)

// idle measures a server that has just started.
func (v *visit) idle(ctx context.Context) error {
	v.table.AddTimes("first start, to the first write", v.side, v.startTime)
	return v.weigh(ctx, "memory, idle")
}

// weigh leaves the servers alone for a while, and then reads their memory.
func (v *visit) weigh(ctx context.Context, row string) error {
	if err := pause(ctx, v.settle); err != nil {
		return err
	}
	bytes, err := v.cluster.Memory()
	v.table.Add(row, v.side, figures.Bytes, float64(bytes))
	return err
}

// list creates the pods, lists them, and takes the memory while they are watched.
func (v *visit) list(ctx context.Context) error {
	if err := v.fill(ctx, v.pods, allPods.CreatePod); err != nil {
		return err
	}
	for _, t := range []struct{ name, accept string }{{"JSON", work.JSON}, {"protobuf", work.Protobuf}} {
		took, err := v.load.List(ctx, allPods.List(t.accept))
		if err != nil {
			return err
		}
		v.table.AddTimes(fmt.Sprintf("list of %d pods, %s", v.pods, t.name), v.side, took)
	}
	w, err := work.Watch(ctx, v.load.Clients, allPods, watches, func(int, int64) {})
	if err != nil {
		return err
	}
	return errors.Join(v.weigh(ctx, fmt.Sprintf("memory with %d pods and %d watches", v.pods, watches)), w.Stop())
}

// fill creates count objects as fast as it goes.
func (v *visit) fill(ctx context.Context, count int64, request func(n int64) work.Request) error {
	load := v.load
	// it ends with the last of them
	load.WarmUp = 0
	load.Window = patience
	_, _, err := load.Run(ctx, count, does(request))
	return err
}

// does makes the calls that send the n-th request.
func does(request func(n int64) work.Request) func(context.Context, *work.Client, int64) error {
	return func(ctx context.Context, c *work.Client, n int64) error {
		_, err := c.Do(ctx, request(n))
		return err
	}
}

// rate sends requests for a window, and adds their rows. It returns how many requests it has sent.
func (v *visit) rate(ctx context.Context, what string, request func(n int64) work.Request) (int64, error) {
	r, sent, err := v.load.Run(ctx, math.MaxInt64, does(request))
	if err == nil {
		v.addRate(what, r)
	}
	return sent, err
}

func (v *visit) addRate(what string, r work.Rate) {
	v.table.Add(what+" a second", v.side, figures.Count, r.PerSecond())
	v.table.Add(what+": CPU time for each", v.side, figures.Seconds, r.Each(r.CPU))
}

// write creates ConfigMaps, and then gets, updates and patches them. It then writes with a token instead of a certificate.
func (v *visit) write(ctx context.Context) error {
	created, err := v.rate(ctx, "creates", working.CreateConfigMap)
	if err != nil {
		return err
	}
	if _, err := v.rate(ctx, "gets", func(n int64) work.Request { return working.Get(n % created) }); err != nil {
		return err
	}
	// No two generations are the same, so every update and every patch changes something.
	if _, err := v.rate(ctx, "updates", func(n int64) work.Request { return working.UpdateConfigMap(n%created, 1+n) }); err != nil {
		return err
	}
	if _, err := v.rate(ctx, "patches", func(n int64) work.Request { return working.PatchConfigMap(n%created, -1-n) }); err != nil {
		return err
	}
	return v.writeWithToken(ctx)
}

// writeWithToken creates and patches ConfigMaps as a pod would. Holt serves such clients with another HTTP/2 server.
func (v *visit) writeWithToken(ctx context.Context) error {
	token, err := v.load.Clients[0].NewToken(ctx, workSpace)
	if err != nil {
		return err
	}
	pod := *v
	pod.load.Clients = nil
	for _, c := range v.load.Clients {
		pod.load.Clients = append(pod.load.Clients, c.WithToken(token))
	}
	defer pod.disconnect()
	for _, c := range pod.load.Clients {
		// A server may need a moment to see the new account and its RoleBinding.
		err := harness.Await(ctx, "the token is accepted", func(ctx context.Context) error {
			_, err := c.Do(ctx, working.Get(0))
			return err
		})
		if err != nil {
			return err
		}
	}
	created, err := pod.rate(ctx, "creates with a token", byToken.CreateConfigMap)
	if err != nil {
		return err
	}
	_, err = pod.rate(ctx, "patches with a token", func(n int64) work.Request { return byToken.PatchConfigMap(n%created, -1-n) })
	return err
}

func (v *visit) watch(ctx context.Context) error {
	d, err := v.load.Deliver(ctx, changing, watches, steadyChanges)
	if err != nil {
		return err
	}
	v.addRate("watch events", d.Rate)
	v.table.AddP99("create to its watch event, p99", v.side, d.Times)
	return nil
}
