package node_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/contract/network/noderules"
	"github.com/holt-project/holt/internal/linux/slowness"
)

func TestOwnConditionsAreWrittenOnlyWhenTheyChange(t *testing.T) {
	comesAndGoes(t, slowness.NodeCondition, node.Health{Slow: "slow"})
	comesAndGoes(t, noderules.Condition, node.Health{Rules: errors.New("no memory")})
}

func comesAndGoes(t *testing.T, condition corev1.NodeConditionType, ill node.Health) {
	synctest.Test(t, func(t *testing.T) {
		var current atomic.Value
		current.Store(node.Health{})
		c := &cluster{}
		health := func() node.Health { return current.Load().(node.Health) }
		r := node.New(node.Config{Name: "n1", DataDir: t.TempDir(), Health: health}, c, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Keep(ctx, nil, c.seen, func() []corev1.ContainerImage { return nil })
		time.Sleep(time.Minute)
		for i, next := range []node.Health{ill, {}} {
			before := c.written()
			current.Store(next)
			time.Sleep(time.Minute)
			has := slices.ContainsFunc(c.seen().Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == condition })
			if writes := c.written() - before; has != (i == 0) || writes != 1 {
				t.Errorf("with the health %v: %s is %t after %d writes", next, condition, has, writes)
			}
		}
	})
}
