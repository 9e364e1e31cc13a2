package proxy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/proxy"
)

const webAddr = clusterIP + ":80"

func TestClientAddressSurvives(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	client := a.pod(t, "client")
	near := a.pod(t, "near")
	far := b.pod(t, "far")
	near.serveNames(t)
	far.serveNames(t)
	port := fmt.Sprintf("%s:%d", a.ip, nodePort)

	t.Run("backend on the same node", func(t *testing.T) {
		a.update(service(nil), near)
		wantAnswer(t, client.NS, webAddr, fmt.Sprintf("%s saw %s", near.addr, client.addr))
		wantAnswer(t, client.NS, port, fmt.Sprintf("%s saw %s", near.addr, client.addr))
		wantAnswer(t, outside, port, near.addr.String()+" saw 198.51.100.99")
		wantAnswer(t, b.NS, port, near.addr.String()+" saw 192.0.2.2")
		wantAnswer(t, far.NS, port, near.addr.String()+" saw 192.0.2.2")
	})
	t.Run("backend on another node", func(t *testing.T) {
		a.update(service(nil), far)
		wantAnswer(t, client.NS, webAddr, fmt.Sprintf("%s saw %s", far.addr, client.addr))
		wantAnswer(t, outside, port, far.saw(outsideIP))
		wantAnswer(t, b.NS, port, far.saw(b.ip))
	})
	t.Run("a pod that reaches itself", func(t *testing.T) {
		a.update(service(nil), near)
		wantAnswer(t, near.NS, webAddr, near.addr.String()+" saw 192.0.2.1")
	})
	t.Run("a program on the node", func(t *testing.T) {
		a.update(service(nil), near)
		wantAnswer(t, a.NS, webAddr, near.addr.String()+" saw 192.0.2.1")
		a.update(service(nil), far)
		wantAnswer(t, a.NS, webAddr, far.addr.String()+" saw 192.0.2.1")
	})
}

func TestSwapUnderLoadLosesNothing(t *testing.T) {
	a, b, _ := twoHosts(t, nil)
	client := a.pod(t, "client")
	pods := []*pod{a.pod(t, "one"), b.pod(t, "two"), a.pod(t, "three"), b.pod(t, "four")}
	for _, p := range pods {
		p.serveNames(t)
	}
	a.update(service(nil), pods[0])

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var asked atomic.Int64
	progress := make(chan struct{}, 1)
	for range 4 {
		load.Go(func() {
			for ctx.Err() == nil {
				got, err := ask(t, client.NS, webAddr)
				if err != nil || !strings.HasSuffix(got, " saw "+client.addr.String()) {
					t.Errorf("request %d: %q, %v", asked.Load(), got, err)
				}
				asked.Add(1)
				select {
				case progress <- struct{}{}:
				default:
				}
			}
		})
	}
	for i := range 100 {
		a.update(service(nil), pods[i%4], pods[(i+1)%4])
		for range 5 {
			<-progress
		}
	}
	stop()
	load.Wait()
	t.Logf("%d requests over 100 changes", asked.Load())
}

func TestRemovedBackendDrains(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	old := h.pod(t, "old")
	young := h.pod(t, "young")
	old.serveEcho(t)
	young.serveNames(t)
	h.update(service(nil), old)
	c, err := dial(t, client.NS, webAddr)
	if err != nil {
		t.Fatal(err)
	}
	wantEcho(t, c, "before")
	h.update(service(nil), young)
	for range 10 {
		wantAnswer(t, client.NS, webAddr, fmt.Sprintf("%s saw %s", young.addr, client.addr))
	}
	wantEcho(t, c, "after the backend left the set")
	h.remove(service(nil))
	wantEcho(t, c, "after the service was deleted")
	if _, err := ask(t, client.NS, webAddr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a deleted service: got %v, want refused", err)
	}
	// The end of one direction is passed on, and the other still works.
	if err := c.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(c); err != nil || len(rest) != 0 {
		t.Errorf("the end: got %q, %v", rest, err)
	}
}

func TestBackendsThatDoNotAnswerArePassedOver(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	good := h.pod(t, "good")
	closed := h.pod(t, "closed")
	gone := h.pod(t, "gone")
	good.serveNames(t)
	if err := h.net.Detach(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	h.update(service(nil), good, closed, gone)
	for range 20 {
		wantAnswer(t, client.NS, webAddr, fmt.Sprintf("%s saw %s", good.addr, client.addr))
	}
	h.update(service(nil), closed)
	wantRefused(t, client.NS, webAddr)
	h.update(service(nil))
	if got, err := ask(t, client.NS, webAddr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("no backends: got %q, %v; want refused", got, err)
	}
}

func TestLoadIsSpreadAndAffinityKept(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	var pods []*pod
	for i := range 3 {
		p := h.pod(t, fmt.Sprint("backend", i))
		p.serveNames(t)
		pods = append(pods, p)
	}
	count := func(n int) map[string]int {
		seen := map[string]int{}
		for range n {
			got, err := ask(t, client.NS, webAddr)
			if err != nil {
				t.Fatal(err)
			}
			seen[got]++
		}
		return seen
	}
	h.update(service(nil), pods...)
	for name, n := range count(30) {
		if n != 10 {
			t.Errorf("%s: got %d of 30, want 10", name, n)
		}
	}
	h.update(service(func(s *corev1.Service) { s.Spec.SessionAffinity = corev1.ServiceAffinityClientIP }), pods...)
	if seen := count(10); len(seen) != 1 {
		t.Errorf("with affinity a client met %d backends: %v", len(seen), seen)
	}
}

// Hints keep traffic near as long as every ready endpoint has one and somebody is near.
func TestTrafficStaysNear(t *testing.T) {
	nodes := allNodes()
	h, _ := oneHost(t, func(c *proxy.Config) { c.Nodes = func() []*corev1.Node { return nodes } })
	client := h.pod(t, "client")
	near := h.pod(t, "near")
	far := h.pod(t, "far")
	near.serveNames(t)
	far.serveNames(t)
	hints := func(zone, node string) *discoveryv1.EndpointHints {
		hints := &discoveryv1.EndpointHints{ForZones: []discoveryv1.ForZone{{Name: zone}}}
		if node != "" {
			hints.ForNodes = []discoveryv1.ForNode{{Name: node}}
		}
		return hints
	}
	for _, c := range []struct {
		name, zone string
		near, far  *discoveryv1.EndpointHints
		shared     bool
	}{
		{"same zone", "east", hints("east", ""), hints("west", ""), false},
		{"same node", "east", hints("east", h.name), hints("east", "node2"), false},
		{"same zone, nobody on the node", "east", hints("east", "node3"), hints("west", "node2"), false},
		{"nobody in the zone", "north", hints("east", ""), hints("west", ""), true},
		{"a node without a zone", "", hints("east", ""), hints("west", ""), true},
		{"one without a hint", "east", hints("east", ""), nil, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := ready(near)
			b := ready(far)
			a.Hints = c.near
			b.Hints = c.far
			h.set(service(nil), slice(a, b))
			nodes[0].Labels = map[string]string{corev1.LabelTopologyZone: c.zone}
			h.proxy.UpdateTopology()
			seen := map[string]bool{}
			for range 4 {
				got, err := ask(t, client.NS, webAddr)
				if err != nil {
					t.Fatal(err)
				}
				seen[got] = true
			}
			if !seen[fmt.Sprintf("%s saw %s", near.addr, client.addr)] || c.shared != (len(seen) == 2) {
				t.Errorf("the answers came from %v", seen)
			}
		})
	}
}

func TestResetIsPassedOn(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	got := make(chan error, 1)
	handle(t, server.Listen(t, ":8080"), func(c net.Conn) {
		if _, err := io.WriteString(c, "hello"); err != nil {
			t.Error(err)
		}
		_, err := io.Copy(io.Discard, c)
		got <- err
	})
	h.update(service(nil), server)
	c, err := dial(t, client.NS, webAddr)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, make([]byte, 5)); err != nil {
		t.Fatal(err)
	}
	_ = c.SetLinger(0)
	_ = c.Close()
	if err := <-got; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the backend of a client that reset: got %v, want a reset", err)
	}
}

func TestConnectionsAreBoundedAndAllGivenBack(t *testing.T) {
	h, _ := oneHost(t, func(c *proxy.Config) { c.MaxConns = 3 })
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveEcho(t)
	h.update(service(nil), server)
	for range 3 {
		c, err := dial(t, client.NS, webAddr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, "x"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := ask(t, client.NS, webAddr); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("one too many: got %q, %v; want a reset", got, err)
	}
	before := openSockets(t)
	h.proxy.Close()
	// The two listeners, and two sockets for each connection.
	if after := openSockets(t); before-after < 8 {
		t.Errorf("sockets: %d before Close, %d after", before, after)
	}
	h.update(service(nil), server)
	if _, err := ask(t, client.NS, webAddr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a closed proxy: got %v, want refused", err)
	}
}

func openSockets(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, e := range entries {
		if to, err := os.Readlink("/proc/self/fd/" + e.Name()); err == nil && strings.HasPrefix(to, "socket:") {
			n++
		}
	}
	return n
}

func TestNodePortAtLocalhost(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	server.serveNames(t)
	server.serveDatagrams(t)
	h.update(service(nil), server)
	wantAnswer(t, h.NS, "127.0.0.1:30080", server.saw(h.ip))
	wantDatagram(t, dialUDP(t, h.NS, "127.0.0.1:30080"), 1, server, h.ip)

	outside.Shell(t, `echo 1 >/proc/sys/net/ipv4/conf/out0/route_localnet
		ip address flush dev lo; ip route add 127.0.0.1 via 192.0.2.1`)
	wantDropped(t, outside, "127.0.0.1:30080")
}

func TestWhichEndpointsGetTraffic(t *testing.T) {
	h, outside := oneHost(t, nil)
	client := h.pod(t, "client")
	one := h.pod(t, "one")
	two := h.pod(t, "two")
	for _, p := range []*pod{one, two} {
		p.serveNames(t)
	}
	handle(t, h.Listen(t, ":8080"), func(c net.Conn) { _, _ = io.WriteString(c, "the node saw somebody") })
	at := func(addr string, change func(*discoveryv1.Endpoint)) discoveryv1.Endpoint {
		e := ready(one)
		e.Addresses = []string{addr}
		if change != nil {
			change(&e)
		}
		return e
	}
	ending := func(e *discoveryv1.Endpoint) {
		e.Conditions = discoveryv1.EndpointConditions{Ready: ptr(false), Serving: ptr(true), Terminating: ptr(true)}
	}
	elsewhere := func(e *discoveryv1.Endpoint) { e.NodeName = ptr("node9") }
	local := corev1.ServiceInternalTrafficPolicyLocal
	port := fmt.Sprintf("%s:%d", h.ip, nodePort)

	for name, test := range map[string]struct {
		service   func(*corev1.Service)
		endpoints []discoveryv1.Endpoint
		addr      string
		want      string // the backend; empty: refused
	}{
		"ready rather than ending": {nil, []discoveryv1.Endpoint{at(one.addr.String(), ending), ready(two)}, webAddr, two.addr.String()},
		"ending rather than none":  {nil, []discoveryv1.Endpoint{at(one.addr.String(), ending)}, webAddr, one.addr.String()},
		"not ready": {nil, []discoveryv1.Endpoint{at(one.addr.String(), func(e *discoveryv1.Endpoint) {
			e.Conditions.Ready = ptr(false)
		})}, webAddr, ""},
		"nothing said means ready": {nil, []discoveryv1.Endpoint{at(one.addr.String(), func(e *discoveryv1.Endpoint) {
			e.Conditions = discoveryv1.EndpointConditions{}
		})}, webAddr, one.addr.String()},
		"internal policy local": {func(s *corev1.Service) { s.Spec.InternalTrafficPolicy = &local },
			[]discoveryv1.Endpoint{at(one.addr.String(), elsewhere), ready(two)}, webAddr, two.addr.String()},
		"internal policy local, none here": {func(s *corev1.Service) { s.Spec.InternalTrafficPolicy = &local },
			[]discoveryv1.Endpoint{at(one.addr.String(), elsewhere)}, webAddr, ""},
		"another proxy's": {func(s *corev1.Service) { s.Labels = map[string]string{"service.kubernetes.io/service-proxy-name": "x"} },
			[]discoveryv1.Endpoint{ready(one)}, port, ""},
		"headless":    {func(s *corev1.Service) { s.Spec.ClusterIP = "None" }, []discoveryv1.Endpoint{ready(one)}, port, ""},
		"loopback":    {nil, []discoveryv1.Endpoint{at("127.0.0.1", nil)}, webAddr, ""},
		"link-local":  {nil, []discoveryv1.Endpoint{at("169.254.1.1", nil)}, webAddr, ""},
		"on the link": {nil, []discoveryv1.Endpoint{at("169.254.7.7", nil)}, webAddr, ""},
		"the node":    {nil, []discoveryv1.Endpoint{at("192.0.2.1", nil)}, webAddr, "the node"},
		"its gateway": {nil, []discoveryv1.Endpoint{at("10.42.1.0", nil)}, webAddr, ""},
		"a service":   {nil, []discoveryv1.Endpoint{at("10.43.0.1", nil)}, webAddr, ""},
		"nonsense":    {nil, []discoveryv1.Endpoint{at("", nil), at("host.example", nil), {}}, webAddr, ""},
		"labelled headless": {func(s *corev1.Service) { s.Labels = map[string]string{corev1.IsHeadlessService: ""} },
			[]discoveryv1.Endpoint{ready(one)}, webAddr, one.addr.String()},
		"slice labelled headless": {nil, []discoveryv1.Endpoint{ready(one)}, webAddr, ""},
	} {
		t.Run(name, func(t *testing.T) {
			endpoints := slice(test.endpoints...)
			if name == "slice labelled headless" {
				endpoints.Labels[corev1.IsHeadlessService] = ""
			}
			h.set(service(test.service), endpoints)
			from := client.NS
			if test.addr == port {
				from = outside
			}
			got, err := ask(t, from, test.addr)
			backend, _, _ := strings.Cut(got, " saw ")
			if test.want == "" && !errors.Is(err, syscall.ECONNREFUSED) || test.want != "" && (err != nil || backend != test.want) {
				t.Errorf("got %q, %v; want %q (empty: refused)", got, err, test.want)
			}
		})
	}
}
