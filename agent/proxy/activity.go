package proxy

import (
	"net/netip"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// podConns counts the relayed connections to each pod. The zero value is empty.
type podConns struct {
	mu   sync.Mutex
	open map[netip.Addr]int64
}

func (p *podConns) add(pod netip.Addr, difference int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = map[netip.Addr]int64{}
	}
	p.open[pod] += difference
	if p.open[pod] == 0 {
		delete(p.open, pod)
	}
}

func (p *podConns) count(pod netip.Addr) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open[pod]
}

// Activity returns how much the Services and pods are in use on this node.
func (p *Proxy) Activity(targets []appsleep.Target) []appsleep.Activity {
	p.updating.Lock()
	defer p.updating.Unlock()
	all := make([]appsleep.Activity, len(targets))
	for i, target := range targets {
		if target.IsPod() {
			all[i].Open = p.podConns.count(target.Pod)
		} else if s := p.services[target.NamespacedName]; s != nil {
			// In this order, a connection that ends in between counts twice instead of not at all.
			open := s.stats.active.Load()
			idle := uptime() - time.Duration(s.stats.lastUsed.Load())
			all[i] = appsleep.Activity{Open: open, Idle: idle, Refused: s.stats.refused.Load(), Mark: s.sleep.mark}
		}
	}
	return all
}
