package main

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/bench/peers/work"
)

// servedPause is the time between two tries to list a new resource.
const servedPause = 20 * time.Millisecond

// custom applies the definitions, and then works on objects of the first one.
func (v *visit) custom(ctx context.Context) error {
	if err := v.define(ctx); err != nil {
		return err
	}
	if err := v.weigh(ctx, fmt.Sprintf("memory with %d definitions", v.definitions)); err != nil {
		return err
	}
	listed := work.Custom(podSpace, 0)
	if err := v.fill(ctx, v.customObjects, listed.CreateCustom); err != nil {
		return err
	}
	took, err := v.load.List(ctx, listed.List(work.JSON))
	if err != nil {
		return err
	}
	v.table.AddTimes(fmt.Sprintf("list of %d custom objects", v.customObjects), v.side, took)
	_, err = v.rate(ctx, "creates of custom objects", work.Custom(workSpace, 0).CreateCustom)
	return err
}

// define applies the definitions one after the other, as kubectl does. Then it lists each until that succeeds.
func (v *visit) define(ctx context.Context) error {
	small := work.SchemaOf[corev1.ServiceSpec]()
	medium := work.SchemaOf[corev1.Container]()
	large := work.SchemaOf[corev1.PodSpec]()
	templates := []string{medium, medium, small, small, large}
	c := v.load.Clients[0]
	begun := time.Now()
	for n := range v.definitions {
		if _, err := c.Do(ctx, work.ApplyDefinition(n, templates[int(n)%len(templates)])); err != nil {
			return err
		}
	}
	for n := int64(0); n < v.definitions; {
		if _, err := c.Do(ctx, work.Custom(workSpace, n).List(work.JSON)); err == nil {
			n++
		} else if pause(ctx, servedPause) != nil {
			return err
		}
	}
	v.table.AddTimes(fmt.Sprintf("%d definitions, from apply to served", v.definitions), v.side, time.Since(begun))
	return nil
}
