package proxy

import (
	"net/netip"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// podConns counts the relayed connections to each pod. The zero value is empty.
type podConns struct {
	mu   sync.Mutex
	open map[podRoute]int64
}

// podRoute is a pod, and the counters of the Service, host port or tunnel through which clients have reached it.
type podRoute struct {
	pod     netip.Addr
	through *stats
}

func (p *podConns) add(c *conn, difference int64) {
	key := podRoute{c.pod, c.stats}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = map[podRoute]int64{}
	}
	p.open[key] += difference
	if p.open[key] == 0 {
		delete(p.open, key)
	}
}

// byPod sums the connections that have come through the accepted ways.
func (p *podConns) byPod(accepts func(through *stats) bool) map[netip.Addr]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	sums := map[netip.Addr]int64{}
	for key, count := range p.open {
		if accepts(key.through) {
			sums[key.pod] += count
		}
	}
	return sums
}

// EndpointCounters returns the open TCP connections to each pod through the Services and host ports of a namespace, and arms the
// alarms of those Services. The exit of a tunnel has no namespace, so only the entry counts a connection.
func (p *Proxy) EndpointCounters(namespace string) (all []nodestats.Counter) {
	p.armAlarms(namespace)
	for pod, count := range p.podConns.byPod(func(through *stats) bool { return through.name.Namespace == namespace }) {
		counter := nodestats.Counter{Open: nodestats.Open{Connections: uint64(count)}}
		counter.Host = pod.String()
		if pod.IsValid() {
			all = append(all, counter)
		}
	}
	return all
}

func (p *Proxy) armAlarms(namespace string) {
	p.updating.Lock()
	defer p.updating.Unlock()
	for name, s := range p.services {
		if name.Namespace == namespace {
			p.armAlarm(s.stats)
		}
	}
}

func (p *Proxy) armAlarm(s *stats) {
	notice := appsleep.WakeRequest{Namespace: s.name.Namespace, Service: s.name.Name, Surge: true}
	s.alarm.Arm(&s.active, s.waiters.Load(), func() { p.cfg.Wake(notice) })
}

// Activity returns how much the Services and pods are in use on this node.
func (p *Proxy) Activity(targets []appsleep.Target) []appsleep.Activity {
	p.updating.Lock()
	defer p.updating.Unlock()
	openByPod := p.podConns.byPod(func(*stats) bool { return true })
	all := make([]appsleep.Activity, len(targets))
	for i, target := range targets {
		if target.IsPod() {
			all[i].Open = openByPod[target.Pod]
		} else if s := p.services[target.NamespacedName]; s != nil {
			// In this order, a connection that ends in between counts twice instead of not at all.
			open := s.stats.active.Load()
			idle := uptime() - time.Duration(s.stats.lastUsed.Load())
			all[i] = appsleep.Activity{Open: open, Idle: idle, Refused: s.stats.refused.Load(), Mark: s.sleep.mark}
		}
	}
	return all
}
