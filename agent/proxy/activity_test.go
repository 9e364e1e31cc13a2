package proxy_test

import (
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
)

func TestANamespacesConnectionsAreCountedAndASurgeIsReported(t *testing.T) {
	var notice atomic.Pointer[appsleep.WakeRequest]
	h, outside := oneHost(t, func(c *proxy.Config) { c.Wake = func(r appsleep.WakeRequest) { notice.Store(&r) } })
	server := h.pod(t, "server")
	name := entry(service(nil)).Name
	awaitOpen := func(want uint64) {
		t.Helper()
		testkit.Await(t, "the connections are counted", func() bool {
			all := h.proxy.EndpointCounters(name.Namespace)
			return len(all) == 1 && all[0].Host == server.addr.String() && all[0].Open.Connections == want
		})
	}
	first := h.connectToEcho(t, outside, server)
	for range 3 {
		defer mustDial(t, outside, nodePortAddr).Close()
	}
	testkit.Await(t, "a surge is reported before any reading", func() bool { return notice.Swap(nil) != nil })
	awaitOpen(4)
	if all := h.proxy.EndpointCounters("other"); len(all) > 0 {
		t.Errorf("another namespace sees %+v", all)
	}

	for range 8 {
		defer mustDial(t, outside, nodePortAddr).Close()
	}
	testkit.Await(t, "the surge is reported", func() bool { return notice.Load() != nil })
	if want := (appsleep.WakeRequest{Namespace: name.Namespace, Service: name.Name, Surge: true}); *notice.Load() != want {
		t.Errorf("got %+v, want %+v", *notice.Load(), want)
	}
	awaitOpen(12)
	_ = first.Close()
	awaitOpen(11)
}
