package api_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server/api"
)

func TestTheLeaseOfANodeIsRenewedWithoutAWrite(t *testing.T) {
	const leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	var clock atomic.Int64
	clock.Store(1000)
	c := newCluster(t, func(cfg *api.Config) { cfg.Now = func() time.Time { return time.Unix(clock.Load(), 0) } })
	c.must("POST", "/api/v1/namespaces", `{"metadata":{"name":"kube-node-lease"}}`, 201)
	for name, spec := range map[string]string{"agent": "", "virtual": `"leaseDurationSeconds":40,"renewTime":"1970-01-01T00:00:07.000000Z"`} {
		var node corev1.Node
		c.must("POST", "/api/v1/nodes", `{"metadata":{"name":"`+name+`"}}`, 201).decode(t, &node)
		c.must("POST", leases, `{"metadata":{"name":"`+name+`","ownerReferences":[{"apiVersion":"v1","kind":"Node","name":"`+name+
			`","uid":"`+string(node.UID)+`"}]},"spec":{`+spec+`}}`, 201)
	}
	want := func(name string, at int64) {
		t.Helper()
		var lease coordinationv1.Lease
		c.must("GET", leases+"/"+name, "", 200).decode(t, &lease)
		if s := lease.Spec; s.RenewTime == nil || s.RenewTime.Unix() != at || *s.LeaseDurationSeconds != 40 {
			t.Errorf("%s: %+v, want a renewal at %d", name, s, at)
		}
	}
	revision := c.store.View().Revision()
	want("agent", 1000)
	clock.Store(1010)
	want("agent", 1010)
	want("virtual", 7)
	if c.store.View().Revision() != revision {
		t.Error("a read has written")
	}
	for _, path := range []string{"/agent?resourceVersion=0", "?fieldSelector=metadata.name=agent"} {
		if body := string(c.must("GET", leases+path, "", 200).body); strings.Contains(body, "renewTime") {
			t.Errorf("%s shows a renewal: %s", path, body)
		}
	}
	c.patch("merge-patch+json", "/api/v1/nodes/agent/status",
		`{"status":{"conditions":[{"type":"Ready","status":"Unknown","lastTransitionTime":"1970-01-01T00:17:00Z"}]}}`, 200)
	clock.Store(2000)
	want("agent", 1020)
}
