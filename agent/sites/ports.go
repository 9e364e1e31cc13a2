package sites

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/routing"
)

// portSockets keeps a socket for each port that the table has on the node's addresses.
type portSockets struct {
	cfg     Config
	process *process // holds the sockets

	desired     map[uint16]bool
	intercepted []netip.AddrPort
	held        map[types.NamespacedName][]loadbalancer.Port // by load balancers
	open        map[uint16]bool
	blocked     map[uint16]string
}

func newPorts(cfg Config, process *process) *portSockets {
	return &portSockets{cfg: cfg, process: process, open: map[uint16]bool{}, held: map[types.NamespacedName][]loadbalancer.Port{}}
}

func storedName(port uint16) string { return "sites-" + strconv.Itoa(int(port)) }

// want sets the ports that the next sync opens, and intercepts the Gateways' own addresses right away.
func (p *portSockets) want(t *routing.Table) {
	p.desired = map[uint16]bool{}
	var own []netip.AddrPort
	for _, l := range t.Listeners {
		if l.Address.IsValid() {
			own = append(own, netip.AddrPortFrom(l.Address, l.Port))
		} else {
			p.desired[l.Port] = true
		}
	}
	slices.SortFunc(own, netip.AddrPort.Compare)
	own = slices.Compact(own)
	if !slices.Equal(own, p.intercepted) {
		p.intercepted = own
		p.cfg.Intercept(own, p.process.serveConn)
	}
}

// updateServices records the ports that load balancers hold, and reports whether they have changed.
func (p *portSockets) updateServices(entries []servicefeed.Entry) (changed bool) {
	for _, e := range entries {
		var held []loadbalancer.Port
		if e.Service != nil {
			held = loadbalancer.HeldPorts(e.Service)
		}
		changed = changed || !slices.Equal(held, p.held[e.Name])
		p.held[e.Name] = held
		if len(held) == 0 {
			delete(p.held, e.Name)
		}
	}
	return changed
}

// sync opens and closes sockets. Connections outlive their socket. A port that cannot be opened is reported as blocked, and
// the next call tries it again. A failure to release a stored socket is only logged.
func (p *portSockets) sync() feed.Report {
	blocked := map[uint16]string{}
	for port := range p.desired {
		if err := p.ensure(port); err != nil {
			blocked[port] = err.Error()
			if blocked[port] != p.blocked[port] {
				p.cfg.Log.Warn("cannot open a port for sites; will retry", "port", port, "error", err)
				p.cfg.Warn("SitePortBlocked", fmt.Sprintf("Sites are not served on port %d: %v", port, err))
			}
		}
	}
	for port := range p.open {
		if !p.desired[port] || blocked[port] != "" {
			p.process.Load().Close(port)
			p.logError(fdstore.Remove(storedName(port)))
			delete(p.open, port)
		}
	}
	for name, file := range p.cfg.Inherited {
		p.logError(errors.Join(file.Close(), fdstore.Remove(name)))
	}
	clear(p.cfg.Inherited)
	p.blocked = blocked
	return p.report()
}

// report returns the state of the ports. If the process cannot start, it reports all ports as blocked, which removes the
// node from the status of Ingresses and Gateways. The sockets stay open in the meantime.
func (p *portSockets) report() feed.Report {
	if supervisor := p.process.Load(); supervisor != nil {
		if err := supervisor.Broken(); err != nil {
			blocked := maps.Clone(p.blocked)
			for port := range p.open {
				blocked[port] = fmt.Sprintf("the site process fails to start (%v); see the agent's log", err)
			}
			return feed.Report{Blocked: blocked}
		}
	}
	return feed.Report{Ports: slices.Sorted(maps.Keys(p.open)), Blocked: p.blocked, OwnAddresses: len(p.intercepted) > 0}
}

// ensure opens a port unless it is already open. It fails if a load balancer holds the port, even if the port is open.
func (p *portSockets) ensure(port uint16) error {
	for service, held := range p.held {
		if slices.Contains(held, loadbalancer.Port{Protocol: corev1.ProtocolTCP, Number: int32(port)}) {
			rival := problem.Rival{Kind: "Service", Namespace: service.Namespace, Name: service.Name}
			return fmt.Errorf("the %s is using the port; delete the Service, or give it an address of its own", rival)
		}
	}
	if p.open[port] {
		return nil
	}
	l, err := p.listen(port)
	if err != nil {
		return err
	}
	if err := p.process.Load().Listen(port, l); err != nil { // closes l even if it fails
		return err
	}
	p.open[port] = true
	return nil
}

// listen returns the socket that the previous agent left for a port, or else opens a new one. A failure to store the new
// socket for the next agent is only logged, because the socket still works.
func (p *portSockets) listen(port uint16) (net.Listener, error) {
	name := storedName(port)
	if file := p.cfg.Inherited[name]; file != nil {
		l, err := net.FileListener(file)
		if err == nil {
			p.logError(file.Close())
			delete(p.cfg.Inherited, name)
		}
		return l, err
	}
	// A pod's hostPort has no socket, so binding the port would succeed and steal the pod's traffic.
	if pod := podWithHostPort(p.cfg.Pods(), port); pod != "" {
		return nil, fmt.Errorf("the pod %s uses the port as a hostPort; remove the hostPort, or exclude this node with node-selector in the holt-sites ConfigMap", pod)
	}
	l, err := p.cfg.Listen(port)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("another program listens on the port; find it with `ss -ltnp sport = %d` and stop it", port)
	}
	if err != nil {
		return nil, err
	}
	if socket, ok := l.(syscall.Conn); ok {
		p.logError(fdstore.Put(name, socket))
	}
	return l, nil
}

// podWithHostPort returns the first name among the pods that use a TCP port of the node, or "".
func podWithHostPort(pods []*corev1.Pod, port uint16) (first string) {
	for _, pod := range pods {
		if podrules.HasEnded(pod) {
			continue
		}
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			for _, p := range c.Ports {
				name := pod.Namespace + "/" + pod.Name
				usesPort := p.HostPort == int32(port) && p.Protocol == corev1.ProtocolTCP
				if usesPort && (first == "" || name < first) {
					first = name
				}
			}
		}
	}
	return first
}

// handOver closes the sockets. A stored socket stays open, so new connections wait in its backlog for the next agent.
func (p *portSockets) handOver() {
	for port := range p.open {
		p.process.Load().Close(port)
	}
	for _, file := range p.cfg.Inherited {
		p.logError(file.Close())
	}
}

func (p *portSockets) logError(err error) {
	if err != nil {
		p.cfg.Log.Warn("cannot store or release a listening socket for sites", "error", err)
	}
}
