package proxy

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// UpdateHostPorts serves the host ports of the pods that have an address, which addrs gives by UID.
// If two pods have the same port, the older pod gets it.
func (p *Proxy) UpdateHostPorts(pods []*corev1.Pod, addrs map[string]dualstack.Addrs) {
	wanted := map[destination]rule{}
	for _, pod := range slices.SortedFunc(slices.Values(pods), func(a, b *corev1.Pod) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.UID, b.UID))
	}) {
		addr, ok := addrs[string(pod.UID)]
		if !ok || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			continue
		}
		for _, port := range p.cfg.hostPorts(pod) {
			if _, taken := wanted[port.host]; !taken {
				wanted[port.host] = rule{
					service:  fmt.Sprintf("pod %s/%s:%d", pod.Namespace, pod.Name, port.container),
					backends: []netip.AddrPort{netip.AddrPortFrom(addr[0], port.container)},
				}
			}
		}
	}
	p.update(fromHostPort, wanted)
}

type hostPort struct {
	host      destination
	container uint16
}

// hostPorts returns the host ports of a pod's containers and sidecars that the proxy can serve.
// A pod in the host's network binds its ports itself.
func (c *Config) hostPorts(pod *corev1.Pod) []hostPort {
	if pod.Spec.HostNetwork {
		return nil
	}
	var ports []corev1.ContainerPort
	for i := range pod.Spec.Containers {
		ports = append(ports, pod.Spec.Containers[i].Ports...)
	}
	for i := range pod.Spec.InitContainers {
		if sidecar := &pod.Spec.InitContainers[i]; value(sidecar.RestartPolicy) == corev1.ContainerRestartPolicyAlways {
			ports = append(ports, sidecar.Ports...)
		}
	}
	var out []hostPort
	for _, port := range ports {
		proto, ok := protocolOf(port.Protocol)
		ip, err := netip.ParseAddr(cmp.Or(port.HostIP, "0.0.0.0"))
		// The service range is local to the node too, and no pod may take the traffic of a Service or of DNS.
		if ok && isPort(port.HostPort) && isPort(port.ContainerPort) && err == nil && ip.Is4() && !c.ServiceCIDR.Contains(ip) {
			out = append(out, hostPort{destination{proto, netip.AddrPortFrom(ip, uint16(port.HostPort))}, uint16(port.ContainerPort)})
		}
	}
	return out
}

// Admit refuses a pod that asks for a host port on which the node itself listens. Both results are empty otherwise.
func (p *Proxy) Admit(pod *corev1.Pod) (reason, message string) {
	ports := p.cfg.hostPorts(pod)
	if len(ports) == 0 {
		return "", ""
	}
	var listeners []destination
	if err := p.cfg.Enter(func() (err error) { listeners, err = nodeListeners(); return err }); err != nil {
		// The pod can do no harm: the node's sockets get their traffic in any case.
		p.log.Warn("the node's listeners cannot be read", "error", err)
	}
	for _, l := range listeners {
		at := l.addr.Addr()
		if at == listenAddr || p.cfg.ClusterCIDR.Contains(at) { // the proxy's own sockets
			continue
		}
		for _, port := range ports {
			want := port.host.addr
			if port.host.protocol == l.protocol && want.Port() == l.addr.Port() &&
				(at.IsUnspecified() || at == want.Addr() || at.Is4() && want.Addr().IsUnspecified()) {
				return "HostPortInUse", fmt.Sprintf("host port %d/%s is in use: the node itself listens on %s; choose another hostPort or hostIP",
					want.Port(), l.protocol, l.addr)
			}
		}
	}
	return "", ""
}

// nodeListeners returns the TCP listeners and unconnected UDP sockets of the calling thread's namespace.
func nodeListeners() ([]destination, error) {
	var all []destination
	for _, table := range []struct {
		name, state string
		protocol    protocol
	}{{"tcp", "0A", tcp}, {"tcp6", "0A", tcp}, {"udp", "07", udp}, {"udp6", "07", udp}} {
		file, err := os.Open("/proc/thread-self/net/" + table.name)
		if errors.Is(err, fs.ErrNotExist) { // no IPv6
			continue
		}
		if err != nil {
			return all, err
		}
		lines := bufio.NewScanner(file)
		for lines.Scan() {
			if fields := strings.Fields(lines.Text()); len(fields) > 3 && fields[3] == table.state {
				all = append(all, destination{table.protocol, parseProcAddr(fields[1])})
			}
		}
		if err := errors.Join(lines.Err(), file.Close()); err != nil {
			return all, err
		}
	}
	return all, nil
}

// parseProcAddr reads ADDRESS:PORT of /proc/net/tcp, where the address is hexadecimal words in the machine's order.
// Malformed text gives an address that matches nothing.
func parseProcAddr(text string) netip.AddrPort {
	addrText, portText, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(addrText)
	for word := raw; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(raw)
	port, _ := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}
