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
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/podrules"
)

// UpdateHostPorts serves the host ports of the pods that have an address, which addrs gives by UID.
// If two pods have the same port, the older pod gets it.
func (p *Proxy) UpdateHostPorts(pods []*corev1.Pod, addrs map[string]dualstack.Addrs) {
	p.updating.Lock()
	defer p.updating.Unlock()
	var routes []*route
	counted := map[types.NamespacedName]*stats{}
	for _, pod := range pods {
		if podrules.HasEnded(pod) {
			continue
		}
		for _, port := range p.cfg.hostPorts(pod) {
			addr := addrs[string(pod.UID)].For(port.host.addr.Addr())
			if !addr.IsValid() {
				continue
			}
			name := types.NamespacedName{Namespace: pod.Namespace, Name: "pod/" + pod.Name}
			counted[name] = cmp.Or(counted[name], p.hostPortStats[name], p.statsFor(name))
			kind := hostPortRoute
			if ip := port.host.addr.Addr(); ip.IsGlobalUnicast() && !p.cfg.isOwn(ip) {
				kind = hostIPRoute
			}
			backend := []netip.AddrPort{netip.AddrPortFrom(addr, port.container)}
			routes = append(routes, &route{
				to:       port.host,
				kind:     kind,
				created:  pod.CreationTimestamp.Time,
				stats:    counted[name],
				backends: backend,
				inside:   backend,
				serving:  backend,
			})
		}
	}
	p.report(p.table.replace(p.hostPorts, routes))
	p.hostPorts = routes
	p.hostPortStats = counted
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
	for container := range podrules.ContainersAndSidecars(&pod.Spec) {
		ports = append(ports, container.Ports...)
	}
	var out []hostPort
	for _, port := range ports {
		proto, ok := protocolOf(port.Protocol)
		if !ok || !isPort(port.HostPort) || !isPort(port.ContainerPort) {
			continue
		}
		for _, nodeIP := range c.NodeIPs {
			// A port with a malformed hostIP is left out.
			ip, err := netip.ParseAddr(cmp.Or(port.HostIP, dualstack.Unspecified(nodeIP).String()))
			// The service range is local to the node too, and no pod may take the traffic of a Service or of DNS.
			ip = ip.Unmap().WithZone("")
			if err == nil && ip.Is4() == nodeIP.Is4() && !c.isClusterIP(ip) {
				out = append(out, hostPort{destination{proto, netip.AddrPortFrom(ip, uint16(port.HostPort))}, uint16(port.ContainerPort)})
			}
		}
	}
	return out
}

// Admit returns a reason and a message to reject a pod that asks for a host port on which the node itself listens. Both
// results are empty if the pod is admitted.
func (p *Proxy) Admit(pod *corev1.Pod) (reason, message string) {
	ports := p.cfg.hostPorts(pod)
	if len(ports) == 0 {
		return "", ""
	}
	var listeners []destination
	if err := p.cfg.Enter(func() (err error) {
		listeners, err = nodeListeners()
		return err
	}); err != nil {
		// Admitting the pod is harmless, because the node's own sockets get their traffic in any case.
		p.log.Warn("cannot list the node's listening sockets", "error", err)
	}
	for _, l := range listeners {
		at := l.addr.Addr()
		if slices.Contains(p.listeners, l) || p.cfg.PodRanges().Contains(at) { // the proxy's own sockets
			continue
		}
		for _, port := range ports {
			want := port.host.addr
			samePort := port.host.protocol == l.protocol && want.Port() == l.addr.Port()
			listensOnAll := at == netip.IPv6Unspecified() || at == dualstack.Unspecified(want.Addr())
			wantsAll := want.Addr() == dualstack.Unspecified(at)
			if samePort && (at == want.Addr() || listensOnAll || wantsAll) {
				return "HostPortInUse", fmt.Sprintf("host port %d/%s is in use: the node itself listens on %s; choose another hostPort or hostIP",
					want.Port(), l.protocol, l.addr)
			}
		}
	}
	return "", ""
}

// nodeListeners returns the TCP listeners and unconnected UDP sockets of the calling thread's namespace. With an error, it
// also returns those that it has found so far. A malformed line gives an address that matches nothing.
func nodeListeners() ([]destination, error) {
	var all []destination
	const (
		listening   = "0A" // TCP_LISTEN
		unconnected = "07" // TCP_CLOSE
	)
	tables := []struct {
		name, state string
		protocol    protocol
	}{{"tcp", listening, tcp}, {"tcp6", listening, tcp}, {"udp", unconnected, udp}, {"udp6", unconnected, udp}}
	for _, table := range tables {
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
