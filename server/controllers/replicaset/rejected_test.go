package replicaset_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/replicaset"
)

func TestRejectedPodsAreReplacedSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		c.Create(set("web", 50))
		rs := c.Loop(replicaset.New())
		rejected := 0
		for range 100 {
			c.Settle(nil, rs)
			rejected += c.RejectPending()
			time.Sleep(time.Second)
		}
		if kept := len(ct.List[*corev1.Pod](c)); rejected < 55 || rejected > 60 || kept > 21 {
			t.Fatalf("%d pods were rejected in 100 s, and %d are kept", rejected, kept)
		}
		if !slices.ContainsFunc(ct.List[*corev1.Event](c), func(e *corev1.Event) bool { return strings.Contains(e.Message, "OutOfcpu") }) {
			t.Error("no Event names the reason")
		}
		time.Sleep(10 * time.Second)
		c.Settle(c.Kubelet("n1"), rs)
		if len(active(c)) != 50 {
			t.Errorf("%d pods after a node has taken one", len(active(c)))
		}
	})
}

func TestAFewRejectionsDelayNothing(t *testing.T) {
	c := ct.New(t)
	c.Create(set("web", 5))
	rs := c.Loop(replicaset.New())
	for range 3 {
		c.Settle(nil, rs)
		if c.RejectPending() != 5 {
			t.Fatal("a replacement waits")
		}
	}
}

func TestANodeGetsOneBurstAtATime(t *testing.T) {
	c := ct.New(t)
	pinned := set("web", 600)
	pinned.Spec.Template.Spec.NodeName = "n1"
	c.Create(pinned)
	rs := c.Loop(replicaset.New())
	c.Settle(nil, rs)
	if len(active(c)) != 500 {
		t.Errorf("%d pods wait for the node", len(active(c)))
	}
	c.Settle(c.Kubelet(""), rs)
	if len(active(c)) != 600 {
		t.Errorf("%d pods run", len(active(c)))
	}
}
