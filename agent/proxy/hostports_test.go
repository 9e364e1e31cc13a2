package proxy_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func withHostPort(uid, hostIP string, port int32, protocol corev1.Protocol) *corev1.Pod {
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{
		Ports: []corev1.ContainerPort{{HostIP: hostIP, HostPort: port, Protocol: protocol, ContainerPort: 8080}},
	}}}}
	pod.UID = types.UID(uid)
	return pod
}

// This is the case of Kubernetes' conformance test "[sig-network] HostPort".
func TestHostPortsDifferByAddressAndProtocol(t *testing.T) {
	h, outside := oneHost(t, nil)
	one := h.pod(t, "one")
	two := h.pod(t, "two")
	three := h.pod(t, "three")
	one.serveNames(t)
	two.serveNames(t)
	three.serveDatagrams(t)
	h.proxy.UpdateHostPorts([]*corev1.Pod{
		withHostPort("one", "127.0.0.1", 543, "TCP"), withHostPort("two", "192.0.2.1", 543, "TCP"), withHostPort("three", "192.0.2.1", 543, "UDP"),
	}, h.net.Addresses())

	var got []byte
	err := h.Do(func() error {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: h.ip.AsSlice()}, Timeout: time.Minute}
		c, err := dialer.Dial("tcp4", "127.0.0.1:543")
		if err == nil {
			defer c.Close()
			got, err = io.ReadAll(c)
		}
		return err
	})
	if want := one.addr.String() + " saw 192.0.2.1"; err != nil || string(got) != want {
		t.Errorf("loopback from the node's address: got %q, %v; want %q", got, err, want)
	}
	wantAnswer(t, h.NS, "127.0.0.1:543", one.addr.String()+" saw 192.0.2.1")
	for addr, from := range map[string]*nstest.NS{"192.0.2.1": h.NS, "192.0.2.99": outside, one.addr.String(): one.NS} {
		wantAnswer(t, from, "192.0.2.1:543", two.addr.String()+" saw "+addr)
		if got, err := exchange(t, from, "192.0.2.1:543", []byte("x")); string(got) != three.addr.String()+" saw 1 from "+addr {
			t.Errorf("UDP from %s: got %q, %v", addr, got, err)
		}
	}
	h.proxy.UpdateHostPorts(nil, nil)
	wantRefused(t, outside, "192.0.2.1:543")
}

func TestHostPortTakesOnlyTheNodesAddresses(t *testing.T) {
	h, outside := oneHost(t, nil)
	h.Address(t, "up0", netip.MustParsePrefix("192.0.2.50/32")) // a server's virtual address
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	server.serveDatagrams(t)
	serveText(t, outside, ":80", "outside")
	h.proxy.UpdateHostPorts([]*corev1.Pod{
		withHostPort("server", "", 80, ""), withHostPort("server", "0.0.0.0", 80, "UDP"), withHostPort("server", "192.0.2.99", 80, ""),
		withHostPort("server", clusterIP, 80, ""), withHostPort("not started", "", 81, ""),
	}, h.net.Addresses())
	for _, addr := range []string{"192.0.2.1:80", "192.0.2.50:80"} {
		wantAnswer(t, outside, addr, server.addr.String()+" saw 192.0.2.99")
		wantAnswer(t, server.NS, addr, server.addr.String()+" saw 192.0.2.1")
	}
	for _, addr := range []string{"127.0.0.1:80", "192.0.2.50:80"} {
		if _, err := exchange(t, h.NS, addr, []byte("x")); err != nil {
			t.Errorf("UDP to %s: %v", addr, err)
		}
	}
	wantAnswer(t, client.NS, "192.0.2.99:80", "outside")
	wantRefused(t, client.NS, webAddr)
	wantRefused(t, outside, "192.0.2.1:81")
	serveText(t, h.NS, ":80", "node") // a later listener of the node comes first
	wantAnswer(t, outside, "192.0.2.1:80", "node")
}

func TestHostPortAndNodePortShareADestination(t *testing.T) {
	h, outside := oneHost(t, nil)
	backend := h.pod(t, "backend")
	other := h.pod(t, "other")
	backend.serveNames(t)
	other.serveNames(t)
	addr := fmt.Sprintf("%s:%d", h.ip, nodePort)
	h.proxy.UpdateHostPorts([]*corev1.Pod{withHostPort("other", h.ip.String(), nodePort, "")}, h.net.Addresses())
	h.update(service(nil), backend)
	wantAnswer(t, outside, addr, backend.addr.String()+" saw 192.0.2.99")
	h.remove(service(nil))
	wantAnswer(t, outside, addr, other.addr.String()+" saw 192.0.2.99")
}

func TestHostPortOfANodesListenerIsRefused(t *testing.T) {
	h, _ := oneHost(t, nil)
	h.Listen(t, ":22")
	h.Listen(t, "192.0.2.1:10250")
	h.ListenPacket(t, "127.0.0.53:53")
	var dualStack net.Listener
	if err := h.Do(func() (err error) {
		dualStack, err = net.Listen("tcp", ":6443")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer dualStack.Close()
	for _, c := range []struct {
		ip       string
		port     int32
		protocol corev1.Protocol
		refused  bool
	}{
		{"", 22, "TCP", true}, {"127.0.0.1", 22, "TCP", true}, {"", 22, "UDP", false}, {"", 23, "TCP", false}, {"", 6443, "", true},
		{"", 10250, "TCP", true}, {"192.0.2.1", 10250, "TCP", true}, {"127.0.0.1", 10250, "TCP", false},
		{"", 53, "UDP", true}, {"192.0.2.1", 53, "UDP", false},
	} {
		if reason, message := h.proxy.Admit(withHostPort("pod", c.ip, c.port, c.protocol)); (reason != "") != c.refused {
			t.Errorf("%+v: got %q, %q", c, reason, message)
		}
	}
}

func TestAnAddedServiceRangeIsGuarded(t *testing.T) {
	h, _ := oneHost(t, nil)
	client := h.pod(t, "client")
	server := h.pod(t, "server")
	server.serveNames(t)
	h.update(service(func(s *corev1.Service) { s.Spec.ExternalIPs = []string{"10.44.0.7"} }), server)
	wantAnswer(t, client.NS, "10.44.0.7:80", server.saw(client.addr))

	if err := h.net.SetServiceRanges(dualstack.ValidPrefixes("10.44.0.0/16"), nil); err != nil {
		t.Fatal(err)
	}
	h.proxy.UpdateTopology()
	h.proxy.UpdateHostPorts([]*corev1.Pod{{Spec: corev1.PodSpec{Containers: []corev1.Container{{
		Ports: []corev1.ContainerPort{{HostIP: "10.44.0.8", HostPort: 80, ContainerPort: 8080}}}}}}}, map[string]dualstack.Addrs{"": {server.addr}})
	wantRefused(t, client.NS, "10.44.0.7:80")
	wantRefused(t, client.NS, "10.44.0.8:80")
	h.update(service(nil), &pod{addr: netip.MustParseAddr("10.44.0.9"), host: h})
	wantRefused(t, client.NS, webAddr)
}
