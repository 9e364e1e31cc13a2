package node_test

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/linux/slowness"
)

func TestSlowCPUIsWrittenOnlyWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var message atomic.Value
		message.Store("")
		c := &cluster{}
		health := func() node.Health { return node.Health{Slow: message.Load().(string)} }
		r := node.New(node.Config{Name: "n1", DataDir: t.TempDir(), Health: health}, c, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Keep(ctx, nil, c.seen, func() []corev1.ContainerImage { return nil })
		time.Sleep(time.Minute)
		for _, next := range []string{"slow", ""} {
			before := c.written()
			message.Store(next)
			time.Sleep(time.Minute)
			slow := slices.ContainsFunc(c.seen().Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == slowness.NodeCondition })
			if writes := c.written() - before; slow != (next != "") || writes != 1 {
				t.Errorf("with the message %q: slow is %t after %d writes", next, slow, writes)
			}
		}
	})
}
