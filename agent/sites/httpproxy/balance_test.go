package httpproxy

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

// simulatedPod ends each request after duration further requests have arrived. It fails a share of them at once.
type simulatedPod struct {
	duration int
	failing  float64
	outcome  nodestats.Outcome
	streams  int64 // that are open all the time
}

// shareOfFirst returns the share of the requests that the first pod gets.
func shareOfFirst(t *testing.T, spec routing.Backend, pods ...simulatedPod) float64 {
	const requests = 24_000
	all := &newSite(t, Config{}).proxy.endpoints
	var addrs []netip.AddrPort
	for i := range pods {
		addrs = append(addrs, netip.AddrPortFrom(loopback(byte(i+1)), 80))
	}
	all.set(spec.Endpoints, addrs)
	endpoints := all.services.get(spec.Endpoints).endpoints
	for i, e := range endpoints {
		e.addOpen(pods[i].streams)
	}
	random := rand.New(rand.NewPCG(1, 2))
	ending := map[int][]*endpoint{}
	count := 0
	for now := range requests {
		e := all.pick(&backend{spec: &spec}, nil)
		e.addOpen(1)
		if e == endpoints[0] {
			count++
		}
		pod := pods[slices.Index(endpoints, e)]
		if random.Float64() < pod.failing {
			e.endRequest(pod.outcome)
		} else {
			ending[now+pod.duration] = append(ending[now+pod.duration], e)
		}
		for _, done := range ending[now] {
			done.endRequest("")
		}
	}
	return float64(count) / requests
}

func TestTheLessBusyEndpointGetsTheRequest(t *testing.T) {
	idle := simulatedPod{}
	busy := simulatedPod{duration: 40}
	slow := simulatedPod{duration: 400}
	for name, test := range map[string]struct {
		spec     routing.Backend
		pods     []simulatedPod
		min, max float64
	}{
		"no load":                     {pods: []simulatedPod{idle, idle, idle, idle}, min: 0.25, max: 0.25},
		"an even load":                {pods: []simulatedPod{busy, busy, busy, busy}, min: 0.23, max: 0.27},
		"a slow pod":                  {pods: []simulatedPod{slow, busy}, min: 0.12, max: 0.15},
		"a slow pod in a round robin": {spec: routing.Backend{RoundRobin: true}, pods: []simulatedPod{slow, busy}, min: 0.5, max: 0.5},
		"a pod with streams":          {pods: []simulatedPod{{streams: 100}, idle}, min: 0.125, max: 0.125},
		"a pod that fails at once":    {pods: []simulatedPod{{failing: 1, outcome: "500"}, busy}, min: 0.49, max: 0.51},
		"a pod that finds nothing":    {pods: []simulatedPod{{failing: 1, outcome: nodestats.NotFound}, busy, busy, busy}, min: 0.24, max: 0.26},
		"a pod that fails half":       {pods: []simulatedPod{{duration: 40, failing: 0.5, outcome: "500"}, busy}, min: 0.49, max: 0.67},
	} {
		share := shareOfFirst(t, test.spec, test.pods...)
		t.Logf("%s: %.3f", name, share)
		if share < test.min || share > test.max {
			t.Errorf("%s: the first pod got %.3f of the requests, want %v to %v", name, share, test.min, test.max)
		}
	}
}

func TestAnIdleEndpointThatIsAvoidedTakesNoTurn(t *testing.T) {
	all := &newSite(t, Config{}).proxy.endpoints
	b := &backend{spec: &routing.Backend{}}
	all.set(b.spec.Endpoints, []netip.AddrPort{netip.AddrPortFrom(loopback(1), 80), netip.AddrPortFrom(loopback(2), 80)})
	endpoints := all.services.get(b.spec.Endpoints).endpoints
	endpoints[0].addOpen(10)
	for range 20 {
		equal(t, "after a try of the idle one", all.pick(b, endpoints[1:]), endpoints[0])
	}
	endpoints[1].avoid()
	for range 20 {
		equal(t, "while the idle one is unreachable", all.pick(b, nil), endpoints[0])
	}
}
