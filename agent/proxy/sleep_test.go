package proxy_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

var asleep = appsleep.MarkAsleep(1)

// mark gives the Service a mark and endpoints.
func (h *host) mark(mark appsleep.Mark, endpoints ...discoveryv1.Endpoint) {
	s := slice(endpoints...)
	s.Labels[appsleep.Label] = string(mark)
	h.set(service(nil), s)
}

func (h *host) activity() appsleep.Activity {
	return h.proxy.Activity([]appsleep.Target{{NamespacedName: entry(service(nil)).Name}})[0]
}

func (h *host) awaitWaiters(t *testing.T, want int64) {
	t.Helper()
	testkit.Await(t, fmt.Sprint(want, " clients are waiting"), func() bool { return h.proxy.Waiters() == want })
}

// connectToEcho makes a pod the Service's only endpoint, and returns a connection that has reached it through the node port.
func (h *host) connectToEcho(t *testing.T, client *nstest.NS, server *pod) *net.TCPConn {
	t.Helper()
	server.serveEcho(t)
	h.update(service(nil), server)
	c := mustDial(t, client, nodePortAddr)
	_, _ = io.WriteString(c, "a")
	wantRead(t, c, "a")
	return c
}

func wantReadReset(t *testing.T, c net.Conn) {
	t.Helper()
	if got, err := io.ReadAll(c); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %q, %v; want a reset", got, err)
	}
}

func TestAClientWakesTheAppAndIsServed(t *testing.T) {
	var wake atomic.Pointer[appsleep.WakeRequest]
	h, _ := oneHost(t, func(c *proxy.Config) { c.Wake = func(r appsleep.WakeRequest) { wake.Store(&r) } })
	client := h.pod(t, "client")
	old := h.pod(t, "old")
	fresh := h.pod(t, "fresh")
	old.serveNames(t)

	h.mark(asleep, ready(old))
	c := mustDial(t, client.NS, webAddr)
	_, _ = io.WriteString(c, "early")
	_ = c.CloseWrite()
	for range 2 { // the request is repeated, because it may be lost
		wake.Store(nil)
		testkit.Await(t, "the proxy asks for a wake", func() bool { return wake.Load() != nil })
	}
	want := appsleep.WakeRequest{Namespace: "shop", Service: "web", Client: client.addr}
	if got := *wake.Load(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if a := h.activity(); a.Open != 1 || a.Mark != asleep {
		t.Errorf("the activity with a waiting client is %+v", a)
	}

	h.mark(appsleep.MarkAwake, terminating(old))
	second := mustDial(t, client.NS, webAddr)
	h.awaitWaiters(t, 2)

	h.mark(appsleep.MarkAwake, terminating(old), ready(fresh))
	testkit.Await(t, "the new pod has refused several dials", func() bool { return h.proxy.FailedDials() > 6 })
	if got := h.proxy.Waiters(); got != 2 {
		t.Errorf("%d clients have kept their places, want 2", got)
	}
	fresh.serveEcho(t)
	if got, err := io.ReadAll(c); err != nil || string(got) != "early" {
		t.Errorf("got %q, %v; want the early bytes", got, err)
	}
	h.awaitWaiters(t, 0)
	_ = second.Close()
}

func TestASlowOldPodServesUntilItsClientsHaveToWait(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	slow := h.pod(t, "slow")
	stopped := h.pod(t, "stopped")
	slow.serveEcho(t)

	h.mark(appsleep.MarkReplacingSlowly, terminating(stopped))
	c := mustDial(t, client.NS, webAddr)
	_, _ = io.WriteString(c, "a")
	h.awaitWaiters(t, 1)
	h.mark(appsleep.MarkReplacingSlowly, terminating(slow))
	wantRead(t, c, "a")
}

func TestActivityCountsOpenConnections(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	c := h.connectToEcho(t, outside, server)
	h.mark(asleep, ready(server))
	_, _ = io.WriteString(c, "b")
	wantRead(t, c, "b")
	if a := h.activity(); a.Open != 1 {
		t.Errorf("the activity with a connection that is older than the mark is %+v", a)
	}
	beforeClose := time.Now()
	_ = c.Close()
	testkit.Await(t, "nothing is open", func() bool { return h.activity().Open == 0 })
	if a := h.activity(); a.Idle <= 0 || a.Idle > time.Since(beforeClose) {
		t.Errorf("the Service has been idle for %v, want at most %v", a.Idle, time.Since(beforeClose))
	}
}

func TestAPodsConnectionsOutliveTheirService(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	other := h.pod(t, "other")
	c := h.connectToEcho(t, outside, server)
	openTo := func(addr netip.Addr) int64 { return h.proxy.Activity([]appsleep.Target{{Pod: addr}})[0].Open }
	wantOneConnection := func(after string) {
		t.Helper()
		toServer := openTo(server.addr)
		toOther := openTo(other.addr)
		if toServer != 1 || toOther != 0 {
			t.Errorf("after %s, the pods have %d and %d connections, want 1 and 0", after, toServer, toOther)
		}
	}

	h.update(service(nil), other)
	wantOneConnection("a change of the endpoints")
	h.remove(service(nil))
	wantOneConnection("the deletion of the Service")
	h.succeed(t, h.proxy.HandOver(), 1)
	h.proxy.Resume()
	wantOneConnection("a handover")
	_ = c.Close()
	testkit.Await(t, "nothing is open", func() bool { return openTo(server.addr) == 0 })
}

func TestWaitersAreRejectedWhenNoAppWillStart(t *testing.T) {
	h, outside := oneHost(t, nil)
	for name, change := range map[string]func(){
		"scaled to zero": func() { h.mark("") },
		"deleted":        func() { h.remove(service(nil)) },
	} {
		t.Run(name, func(t *testing.T) {
			h.mark(asleep)
			c := mustDial(t, outside, nodePortAddr)
			h.awaitWaiters(t, 1)
			change()
			wantReadReset(t, c)
			h.awaitWaiters(t, 0)
		})
	}
}

func TestActivitySaysWhetherTheLastClientWasRefused(t *testing.T) {
	h, outside := oneHost(t, func(c *proxy.Config) { c.SetMaxWait(50 * time.Millisecond) })
	pod := h.pod(t, "pod")
	h.mark(appsleep.MarkAwake, ready(pod))
	wantReset(t, outside, nodePortAddr)
	if !h.activity().Refused {
		t.Error("the refusal is not reported")
	}
	pod.serveEcho(t)
	c := mustDial(t, outside, nodePortAddr)
	defer c.Close()
	testkit.Await(t, "a served client ends the report", func() bool { return !h.activity().Refused })
}

func TestTheWaitIsBounded(t *testing.T) {
	const limit = 100 * time.Millisecond
	h, outside := oneHost(t, func(c *proxy.Config) { c.SetMaxWait(limit) })
	h.mark(asleep)
	began := time.Now()
	wantReset(t, outside, nodePortAddr)
	if waited := time.Since(began); waited < limit {
		t.Errorf("the client was rejected after %v", waited)
	}
	h.awaitMetric(t, "failures_total shop no_backend web", 1)
}

func TestTheWaitersAreBounded(t *testing.T) {
	h, outside := oneHost(t, func(c *proxy.Config) { c.MaxConns = 2 * appsleep.MaxWaiters })
	h.mark(asleep)
	var last *net.TCPConn
	for range appsleep.MaxWaiters {
		last = mustDial(t, outside, nodePortAddr)
	}
	h.awaitWaiters(t, appsleep.MaxWaiters)
	wantReset(t, outside, nodePortAddr)

	_ = last.SetLinger(0)
	_ = last.Close()
	h.mark(appsleep.MarkAwake)
	h.awaitWaiters(t, appsleep.MaxWaiters-1) // a client that aborts frees its place
}

func TestWaitersSurviveAHandover(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	server.serveEcho(t)
	h.mark(asleep)
	c := mustDial(t, outside, nodePortAddr)
	_, _ = io.WriteString(c, "early")
	h.awaitWaiters(t, 1)
	h.succeed(t, h.proxy.HandOver(), 1)
	h.mark(asleep)
	h.proxy.Resume()
	h.awaitWaiters(t, 1)
	h.mark(appsleep.MarkAwake, ready(server))
	wantRead(t, c, "early")

	h.mark(asleep)
	c = mustDial(t, outside, nodePortAddr)
	h.awaitWaiters(t, 1)
	h.proxy.Close()
	wantReadReset(t, c)
}

// A listener with more half-open connections than its backlog uses SYN cookies. If it then has no room for a client's first
// packet, it answers the second with a reset.
func TestWaitersDoNotOverrunASmallBacklog(t *testing.T) {
	const clients = 50
	h, _ := oneHost(t, func(c *proxy.Config) { c.Wake = func(appsleep.WakeRequest) {} })
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	h.mark(asleep)
	var waiting []*net.TCPConn
	for range clients {
		c := mustDial(t, client.NS, webAddr)
		_, _ = io.WriteString(c, "early")
		_ = c.CloseWrite()
		waiting = append(waiting, c)
	}
	h.awaitWaiters(t, clients)

	server.Shell(t, "echo 8 >/proc/sys/net/core/somaxconn")
	server.serveEcho(t)
	h.mark(appsleep.MarkAwake, ready(server))
	for i, c := range waiting {
		if got, err := io.ReadAll(c); err != nil || string(got) != "early" {
			t.Errorf("client %d got %q, %v; want the early bytes", i, got, err)
		}
	}
}
