package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/hollow"
	"github.com/holt-project/holt/e2e/bench/peers/work"
)

// Rules for placing pods, as a part of their specification.
const (
	apart = `"affinity":{"podAntiAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":[` +
		`{"topologyKey":"kubernetes.io/hostname","labelSelector":{"matchLabels":{"app":"hollow"}}}]}},`
	overZones = `"topologySpreadConstraints":[{"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone",` +
		`"whenUnsatisfiable":"DoNotSchedule","labelSelector":{"matchLabels":{"app":"hollow"}}}],`
)

// placing measures how many pods are bound in a second, from the first that is created to the last that is bound.
func placing(how, rule string) func(*visit, context.Context) error {
	return func(v *visit, ctx context.Context) error {
		begun := time.Now()
		before, err := v.cluster.CPU()
		if err != nil {
			return err
		}
		if err := v.fill(ctx, v.pods, func(i int64) work.Request { return hollowPod(i, rule, "") }); err != nil {
			return err
		}
		if err := v.hollow.Await(ctx, v.hollow.Bound, v.pods); err != nil {
			return err
		}
		after, err := v.cluster.CPU()
		v.addRate(fmt.Sprintf("%d nodes, %s: pods bound", v.hollow.Count(), how),
			work.Rate{Done: v.pods, Elapsed: time.Since(begun), CPU: after - before})
		return err
	}
}

// hollowPod asks for little, so that it fits wherever its rule lets it.
func hollowPod(i int64, rule, node string) work.Request {
	return work.Request{Method: http.MethodPost, Path: allPods.Path, Type: work.JSON, Body: fmt.Appendf(nil,
		`{"apiVersion":"v1","kind":"Pod","metadata":{"name":"hollow-%d","labels":{"app":"hollow"}},"spec":{%s"nodeName":"%s",`+
			`"automountServiceAccountToken":false,"containers":[{"name":"c","image":"none","resources":{"requests":{"cpu":"100m","memory":"64Mi"}}}]}}`,
		i, rule, node)}
}

// deploy takes the time from the creation of a Deployment to when all its pods run.
func (v *visit) deploy(ctx context.Context) error {
	replicas := int64(v.hollow.Count())
	begun := time.Now()
	if _, err := v.load.Clients[0].Do(ctx, work.Request{Method: http.MethodPost, Type: work.JSON,
		Path: "/apis/apps/v1/namespaces/" + podSpace + "/deployments", Body: fmt.Appendf(nil,
			`{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"hollow"},"spec":{"replicas":%d,`+
				`"selector":{"matchLabels":{"app":"hollow"}},"template":{"metadata":{"labels":{"app":"hollow"}},"spec":{`+
				`"automountServiceAccountToken":false,"containers":[{"name":"c","image":"none"}]}}}}`, replicas)}); err != nil {
		return err
	}
	if err := v.hollow.Await(ctx, v.hollow.Running, replicas); err != nil {
		return err
	}
	v.table.AddTimes(fmt.Sprintf("Deployment of %[1]d pods on %[1]d nodes, to all Running", replicas), v.side, time.Since(begun))
	return v.weigh(ctx, fmt.Sprintf("memory with %[1]d nodes and %[1]d pods", replicas))
}

// rest fills the cluster with pods that are placed already, leaves it alone, and then reads and writes a little.
func (v *visit) rest(ctx context.Context) error {
	count := 10 * v.pods
	if err := v.fill(ctx, count, func(i int64) work.Request {
		return hollowPod(i, "", hollow.Name(int(i)%v.hollow.Count()))
	}); err != nil {
		return err
	}
	if err := v.hollow.Await(ctx, v.hollow.Running, count); err != nil {
		return err
	}
	if err := v.weigh(ctx, fmt.Sprintf("at rest: memory with %d nodes and %d pods", v.hollow.Count(), count)); err != nil {
		return err
	}
	before, err := v.cluster.CPU()
	if err := errors.Join(err, pause(ctx, v.settle)); err != nil {
		return err
	}
	after, err := v.cluster.CPU()
	v.table.Add("at rest: CPU, of one core", v.side, figures.Percent, 100*(after-before).Seconds()/v.settle.Seconds())
	return errors.Join(err, v.latencies(ctx))
}

// latencies takes the time of gets and creates, one after the other.
func (v *visit) latencies(ctx context.Context) error {
	const each = 500
	for _, kind := range []struct {
		row     string
		request func(int64) work.Request
	}{{"at rest: create, p99", working.CreateConfigMap}, {"at rest: get, p99", working.Get}} {
		var took []time.Duration
		for i := range int64(each) {
			begun := time.Now()
			if _, err := v.load.Clients[0].Do(ctx, kind.request(i)); err != nil {
				return err
			}
			took = append(took, time.Since(begun))
		}
		v.table.AddP99(kind.row, v.side, took)
	}
	return nil
}
