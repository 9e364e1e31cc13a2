package network_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const echoPort = 7

func TestLargePayloadsCrossTheOverlay(t *testing.T) {
	for fs, mtu := range map[families]int{"46": 1450, "64": 1430} {
		t.Run(string(fs), func(t *testing.T) {
			a, b := fs.peers(t, network.OverlayAlways)
			a.Shell(t, "ip route add default via 192.0.2.2; ip route add default via 2001:db8::2")
			client, _ := a.pod(t, "client")
			server, backends := b.dualPod(t, "server")
			if link, err := client.Links().LinkByName("eth0"); err != nil || link.Attrs().MTU != mtu {
				t.Fatalf("got %+v, %v; want the MTU %d", link, err, mtu)
			}
			p, err := proxy.Start(proxy.Config{
				Node: a.cfg.Node, NodeIPs: a.cfg.NodeIPs, PodCIDRs: a.cfg.PodCIDRs, PodRanges: a.net.PodRanges,
				ServiceRanges: a.net.ServiceRanges, Interceptor: a.net, Holder: a.net, Enter: a.Do,
			}, slog.New(slog.NewTextHandler(t.Output(), nil)))
			testkit.Must(t, err)
			defer p.Close()
			for i, backend := range backends {
				serveEcho(t, server, at(backend, echoPort))
				clusterIP := a.cfg.ServiceCIDRs[i].Addr().Next()
				external := addrs(fs.of("203.0.113.7", "2001:db8:7::7")...)[i]
				p.Update([]servicefeed.Entry{echoService(clusterIP, external, backend)})
				for _, to := range []netip.Addr{backend, clusterIP, external} {
					for _, from := range []*nstest.NS{client, a.NS} {
						wantEchoes(t, from, "tcp", to)
						wantEchoes(t, from, "udp", to)
					}
				}
			}
		})
	}
}

func echoService(clusterIP, external, backend netip.Addr) servicefeed.Entry {
	service := &corev1.Service{Spec: corev1.ServiceSpec{
		ClusterIP: clusterIP.String(), ClusterIPs: []string{clusterIP.String()}, ExternalIPs: []string{external.String()},
	}}
	slice := &discoveryv1.EndpointSlice{
		AddressType: discoveryv1.AddressType(dualstack.Family(backend)), Endpoints: []discoveryv1.Endpoint{{Addresses: []string{backend.String()}}},
	}
	for name, protocol := range map[string]corev1.Protocol{"tcp": corev1.ProtocolTCP, "udp": corev1.ProtocolUDP} {
		service.Spec.Ports = append(service.Spec.Ports, corev1.ServicePort{Name: name, Protocol: protocol, Port: echoPort})
		slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: &name, Protocol: &protocol, Port: new(int32(echoPort))})
	}
	entry := servicefeed.Entry{Service: service, Slices: []*discoveryv1.EndpointSlice{slice}}
	entry.Name.Name = "echo"
	return entry
}

func serveEcho(t *testing.T, ns *nstest.NS, addr string) {
	t.Helper()
	listener := ns.Listen(t, addr)
	socket := ns.ListenPacket(t, addr)
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			_, _ = io.Copy(c, c)
			_ = c.Close()
		}
	}()
	go func() {
		buf := make([]byte, 1<<16)
		for n, from, err := socket.ReadFrom(buf); err == nil; n, from, err = socket.ReadFrom(buf) {
			_, _ = socket.WriteTo(buf[:n], from)
		}
	}()
}

func wantEchoes(t *testing.T, from *nstest.NS, protocol string, to netip.Addr) {
	t.Helper()
	c, err := from.Dial(t.Context(), protocol, at(to, echoPort))
	testkit.Must(t, err)
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	for _, size := range []int{9000, 65000} {
		sent := make([]byte, size)
		got := make([]byte, size)
		_, _ = rand.Read(sent)
		_, err := c.Write(sent)
		if err == nil {
			_, err = io.ReadFull(c, got)
		}
		if err != nil || !bytes.Equal(sent, got) {
			t.Fatalf("%d bytes of %s from %s to %s do not come back: %v", size, protocol, c.LocalAddr(), to, err)
		}
	}
}
