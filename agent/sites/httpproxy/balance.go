package httpproxy

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// In one of evenRoundEvery rounds, each endpoint keeps its turn however busy it is. Otherwise a few WebSockets could keep all
// requests away from a pod, and a trial would have nothing to compare.
const evenRoundEvery = 4

// pick returns an endpoint that was not tried, or nil. The endpoints take turns, but one that is busy may lose its turn.
func (s *endpoints) pick(b *backend, tried []*endpoint) *endpoint {
	if b.external.address != "" {
		if len(tried) > 0 {
			return nil
		}
		return s.external(b.external)
	}
	service := s.services.get(b.spec.Endpoints)
	if service == nil {
		return nil
	}
	var avoided *endpoint
	start := service.turn.Add(1)
	count := uint64(len(service.endpoints))
	for i := range count {
		turn := uint64(start) + i
		e := service.endpoints[turn%count]
		if slices.Contains(tried, e) {
			continue
		}
		if e.wasOvertaken() || !e.worthTrying() {
			avoided = cmp.Or(avoided, e)
			continue
		}
		if i > 0 {
			service.turn.Add(uint32(i)) // or e would get the turns of the skipped endpoints too
		}
		if b.spec.RoundRobin || count == 1 || turn/count%evenRoundEvery == 0 {
			return e
		}
		rival := service.endpoints[(turn+1+rand.Uint64N(count-1))%count]
		if rival.takesTurnOf(e) && !slices.Contains(tried, rival) {
			return rival
		}
		return e
	}
	return avoided
}

// takesTurnOf reports whether e should get the request of another endpoint. A pod that fails at once looks idle, so e must have
// served its last request. An endpoint that was unreachable keeps the one request that tests it.
func (e *endpoint) takesTurnOf(other *endpoint) bool {
	if e.stats.open.Load() >= other.stats.open.Load() || other.retryAt.Load() != 0 {
		return false
	}
	return !e.stats.lastWasUnserved.Load() && e.retryAt.Load() == 0 && !e.wasOvertaken() && !e.node().IsLastChoice()
}
