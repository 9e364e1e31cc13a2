package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/hollow"
	"github.com/holt-project/holt/e2e/bench/peers/work"
)

const (
	// Each node of the table scale brings a Deployment of podsOnNode pods with its Service. A namespace has appsInNamespace of them.
	podsOnNode      = 30
	appsInNamespace = 30
	// fewAgents is the size of the cluster with which the cost of a write is compared.
	fewAgents = 30
)

// app is a Deployment behind a Service.
type app struct {
	namespace, name string
	replicas        int64
}

func (a app) deployments() string { return "/apis/apps/v1/namespaces/" + a.namespace + "/deployments" }

func (a app) create(ctx context.Context, c *work.Client) error {
	_, err := c.Do(ctx, work.Request{Method: http.MethodPost, Type: work.JSON, Path: "/api/v1/namespaces/" + a.namespace + "/services",
		Body: fmt.Appendf(nil, `{"apiVersion":"v1","kind":"Service","metadata":{"name":"%s"},`+
			`"spec":{"selector":{"app":"%[1]s"},"ports":[{"port":80}]}}`, a.name)})
	if err != nil {
		return err
	}
	_, err = c.Do(ctx, work.Request{Method: http.MethodPost, Type: work.JSON, Path: a.deployments(), Body: fmt.Appendf(nil,
		`{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"%s"},"spec":{"replicas":%d,"selector":{"matchLabels":{"app":"%[1]s"}},`+
			`"template":{"metadata":{"labels":{"app":"%[1]s"}},"spec":{"containers":[{"name":"c","image":"none:1",`+
			`"resources":{"requests":{"cpu":"100m","memory":"64Mi"}}}]}}}}`, a.name, a.replicas)})
	return err
}

// runApp creates an app, and waits for its pods.
func (v *visit) runApp(ctx context.Context, a app) error {
	want := v.hollow.Running() + a.replicas
	if err := a.create(ctx, v.load.Clients[0]); err != nil {
		return err
	}
	return v.hollow.Await(ctx, v.hollow.Running, want)
}

// rollOut replaces all pods of an app.
func (v *visit) rollOut(ctx context.Context, a app) error {
	running := v.hollow.Running() + a.replicas
	gone := v.hollow.Gone() + a.replicas
	if _, err := v.load.Clients[0].Do(ctx, work.Request{Method: http.MethodPatch, Type: work.MergePatch, Path: a.deployments() + "/" + a.name,
		Body: fmt.Appendf(nil, `{"spec":{"template":{"metadata":{"annotations":{"after":"%d"}}}}}`, running)}); err != nil {
		return err
	}
	return errors.Join(v.hollow.Await(ctx, v.hollow.Running, running), v.hollow.Await(ctx, v.hollow.Gone, gone))
}

// spend returns the servers' CPU time and the time on the clock for f.
func (v *visit) spend(f func() error) (cpu, took time.Duration, err error) {
	began := time.Now()
	before, errBefore := v.cluster.CPU()
	err = f()
	after, errAfter := v.cluster.CPU()
	return after - before, time.Since(began), errors.Join(errBefore, err, errAfter)
}

// rollouts compares the CPU time of a rollout with that of a rollout of ten times the pods.
func (v *visit) rollouts(ctx context.Context) error {
	var spent [2]time.Duration
	for i, a := range []app{{workSpace, "small", v.pods * 9 / 100}, {podSpace, "large", v.pods * 9 / 10}} {
		err := errors.Join(v.runApp(ctx, a), pause(ctx, v.settle))
		if err == nil {
			spent[i], _, err = v.spend(func() error { return v.rollOut(ctx, a) })
		}
		if err != nil {
			return err
		}
		v.table.AddTimes(fmt.Sprintf("CPU time for a rollout of %d pods", a.replicas), v.side, spent[i])
	}
	v.table.Add("the larger rollout against the smaller", v.side, figures.Count, spent[1].Seconds()/spent[0].Seconds())
	return nil
}

// scale fills the cluster, connects an agent for each node, and measures it at rest and during a rollout.
func (v *visit) scale(ctx context.Context) (err error) {
	nodes := v.hollow.Count()
	rolling := app{podSpace, "rolling", int64(min(nodes, 1000))}
	if err := errors.Join(v.populate(ctx, int64(nodes)), v.runApp(ctx, rolling)); err != nil {
		return err
	}
	v.table.Add("nodes", v.side, figures.Count, float64(nodes))
	v.table.Add("pods", v.side, figures.Count, float64(v.hollow.Running()))
	agents := &hollow.Agents{API: v.cluster.APIs()[0], TLS: v.cluster.TLS(), Holt: v.side == ours, Admin: v.load.Clients[0]}
	defer func() { err = errors.Join(err, agents.Wait()) }()
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	var costs [2]time.Duration
	for i, count := range []int{fewAgents, nodes} {
		err := errors.Join(agents.Connect(ctx, count), pause(ctx, 2*v.settle))
		if err == nil {
			costs[i], err = v.costOfWrite(ctx, int64(i)*2*v.pods)
		}
		if err != nil {
			return err
		}
	}
	v.table.AddTimes(fmt.Sprintf("CPU time for a write, with %d agents", fewAgents), v.side, costs[0])
	v.table.AddTimes("CPU time for a write, with all agents", v.side, costs[1])
	v.table.Add("all agents against few", v.side, figures.Count, costs[1].Seconds()/costs[0].Seconds())
	cpu, took, err := v.spend(func() error { return pause(ctx, 24*v.settle) }) // Go collects garbage every two minutes at least
	if err != nil {
		return err
	}
	v.table.Add("at rest: CPU, of one core", v.side, figures.Percent, 100*cpu.Seconds()/took.Seconds())
	if err := v.weigh(ctx, "at rest: memory"); err != nil {
		return err
	}
	err = v.rollOutBesideWrites(ctx, rolling)
	v.table.Add("watches that were cut", v.side, figures.Count, float64(agents.Resumed()))
	return err
}

// populate creates the apps, a namespace at a time.
func (v *visit) populate(ctx context.Context, apps int64) error {
	c := v.load.Clients[0]
	for n := range apps {
		a := app{fmt.Sprint("apps-", n/appsInNamespace), fmt.Sprint("app-", n), podsOnNode}
		var err error
		if n%appsInNamespace == 0 {
			_, err = c.Do(ctx, work.CreateNamespace(a.namespace))
			err = errors.Join(err, v.hollow.Await(ctx, v.hollow.Running, n*podsOnNode))
		}
		if err = errors.Join(err, a.create(ctx, c)); err != nil {
			return err
		}
	}
	return v.hollow.Await(ctx, v.hollow.Running, apps*podsOnNode)
}

// costOfWrite returns the CPU time that a write adds to what the servers take at rest. Each series of writes is followed by a rest
// that is as long. It is the median of the series, because one collection of garbage costs more than all of them.
func (v *visit) costOfWrite(ctx context.Context, first int64) (time.Duration, error) {
	var costs [11]time.Duration
	writes := v.pods / 10
	for i := range costs {
		busy, took, err := v.spend(func() (err error) {
			for end := first + writes; first < end && err == nil; first++ {
				_, err = v.load.Clients[0].Do(ctx, working.CreateConfigMap(first))
			}
			return err
		})
		idle, _, errIdle := v.spend(func() error { return pause(ctx, took) })
		if err := errors.Join(err, errIdle); err != nil {
			return 0, err
		}
		costs[i] = (busy - idle) / time.Duration(writes)
	}
	slices.Sort(costs[:])
	return costs[len(costs)/2], nil
}

// rollOutBesideWrites takes the time of another client's writes. They are due every 10 ms, and count from then.
func (v *visit) rollOutBesideWrites(ctx context.Context, a app) error {
	type write struct {
		took time.Duration
		err  error
	}
	writing, stop := context.WithCancel(ctx)
	defer stop()
	results := make(chan write, 1024)
	sent := make(chan int64)
	go func() {
		var n int64
		due := time.Now()
		for pause(writing, time.Until(due)) == nil {
			go func(due time.Time, n int64) {
				_, err := v.load.Clients[1].Do(ctx, changing.CreateConfigMap(n))
				results <- write{time.Since(due), err}
			}(due, n)
			due = due.Add(10 * time.Millisecond)
			n++
		}
		sent <- n
	}()
	cpu, took, err := v.spend(func() error { return v.rollOut(ctx, a) })
	stop()
	var times []time.Duration
	for range <-sent {
		w := <-results
		times = append(times, w.took)
		if err == nil {
			err = w.err
		}
	}
	v.table.AddTimes("rollout: time", v.side, took)
	v.table.AddTimes("rollout: CPU time", v.side, cpu)
	v.table.AddP99("rollout: another client's writes, p99", v.side, times)
	return err
}
