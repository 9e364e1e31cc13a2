package statefulset_test

import (
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/statefulset"
)

func TestRejectedPodsAreReplacedSlowly(t *testing.T) {
	for name, test := range map[string]struct {
		set  *appsv1.StatefulSet
		want int // rejections in 25 s
	}{"in order": {db(50), 3}, "parallel": {db(50, parallel), 50 + 2*20}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := ct.New(t)
				c.Create(test.set)
				sts := c.Loop(statefulset.New())
				rejected := 0
				for range 25 {
					c.Settle(nil, sts)
					rejected += c.RejectPending()
					time.Sleep(time.Second)
				}
				if rejected != test.want {
					t.Errorf("%d pods were rejected, want %d", rejected, test.want)
				}
				time.Sleep(5 * time.Second)
				c.Settle(c.Kubelet("n1"), sts)
				if ready := ct.Get[*appsv1.StatefulSet](c, "db").Status.ReadyReplicas; ready != 50 {
					t.Errorf("%d pods are ready once a node admits them", ready)
				}
			})
		})
	}
}

// A node that rejects some pods for good must not keep the others from their turn.
func TestEachRejectedPodGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		c.Create(db(50, parallel))
		sts := c.Loop(statefulset.New())
		began := time.Now()
		for range 4 {
			c.Settle(nil, sts)
			c.RejectPending()
			time.Sleep(10 * time.Second)
		}
		for _, pod := range ct.List[*corev1.Pod](c) {
			if !pod.CreationTimestamp.After(began) {
				t.Errorf("%s was never replaced", pod.Name)
			}
		}
	})
}
