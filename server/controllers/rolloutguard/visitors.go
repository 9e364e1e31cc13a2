package rolloutguard

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/collector"
)

// maxSilentNamed bounds the nodes that a verdict names.
const maxSilentNamed = 3

// visitors counts the requests that the sites have sent to both versions.
type visitors struct {
	// periods has one entry for each of the shares.
	periods    guard.Periods
	shares     []share
	lastPeriod int
	// latest is the last observation, and current combines all observations since the last round.
	latest, current lineup
	// rounds counts the rounds since the new pod has become ready.
	rounds int

	// These describe the present life of the new pod. A pod without a readiness probe is ready before it listens, so refused
	// connections count only after it has accepted one.
	hasAccepted, wasRefused, countsRefusals bool
	// wasRefusedLate is set if the new pod has refused a visitor after its first moments.
	wasRefusedLate bool
	// The same holds for the old pods, which have just started if the app was asleep.
	oldHaveAccepted, oldHaveRefused bool

	// These describe the last round.
	waiting, newHanging, oldHanging uint64
	silent                          []string
}

// share has what decides the new pod's share of the counted requests during a round.
type share struct {
	// fewest and most are the range of the number of ready old pods.
	fewest, most int
	// newIsCutOff is set if the new pod was not ready or not reachable for the whole round.
	newIsCutOff bool
	// oldAreDown is set if no old pod was ready, or they were known to fail.
	oldAreDown bool
}

// situation is what the rest of the evidence knows about the time of a round.
type situation struct {
	isNodeSilent, newIsClosed, newIsStarting, oldAreFailing bool
	// assumesRefusals takes a failure without an outcome for a refused connection. An agent of v0.4.0 reports no outcomes, and
	// a default guard must not reject a pod because it took a moment to listen.
	assumesRefusals bool
}

// lineup is the pods that get requests.
type lineup struct {
	new, old   []netip.Addr
	share      share
	newIsReady bool
}

func (v *visitors) restart() {
	v.rounds = 0
	v.hasAccepted = false
	v.wasRefused = false
	v.wasRefusedLate = false
	v.countsRefusals = false
}

// observe notes the pods. One that has gone still counts in the next round, which has its last requests.
func (v *visitors) observe(t trial) {
	ready := len(t.readyOldPods())
	v.latest = lineup{new: t.pod.addresses, share: share{fewest: ready, most: ready}, newIsReady: t.pod.isReady()}
	for _, pod := range t.oldPods {
		v.latest.old = append(v.latest.old, pod.addresses...)
	}
	if !v.current.newIsReady {
		v.current = v.latest
		return
	}
	v.current.new = union(v.current.new, v.latest.new)
	v.current.old = union(v.current.old, v.latest.old)
	v.current.share.fewest = min(v.current.share.fewest, ready)
	v.current.share.most = max(v.current.share.most, ready)
	v.current.share.newIsCutOff = v.current.share.newIsCutOff || !v.latest.newIsReady
}

func union(a, b []netip.Addr) []netip.Addr {
	if slices.Equal(a, b) {
		return a
	}
	all := slices.Concat(a, b)
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// versionTraffic is what one round says about one version.
type versionTraffic struct {
	// connected has the requests that reached a pod.
	connected                              guard.Tally
	refused, unreachable, waiting, hanging uint64
}

// gather adds up the endpoints of a version. An unreachable pod shows a fault of its node or the network, not of the release.
func gather(round collector.TrafficRound, addresses []netip.Addr, s situation) (sum versionTraffic) {
	for _, address := range addresses {
		endpoint := round.Endpoints[address]
		outcomes := endpoint.Traffic.Outcomes
		refused := outcomes[nodestats.ConnectionRefused]
		if s.assumesRefusals {
			failed := endpoint.Traffic.Failed
			refused += failed - min(failed, outcomes.Sum(nodestats.Outcome.IsFailure))
		}
		unreachable := outcomes[nodestats.Unreachable]
		if s.isNodeSilent {
			unreachable += outcomes[nodestats.Timeout]
		} else {
			sum.hanging += endpoint.Hanging
		}
		tally := guard.TallyOf(endpoint.Traffic)
		unconnected := min(tally.Failed, refused+unreachable)
		tally.Total -= unconnected
		tally.Failed -= unconnected
		sum.connected = sum.connected.Plus(tally)
		sum.refused += refused
		sum.unreachable += unreachable
		sum.waiting += endpoint.Waiting
	}
	return sum
}

func failures(count uint64) guard.Tally { return guard.Tally{Total: count, Failed: count} }

// add counts a round. While the new pod gets no requests, those of the old pods do not count either.
func (v *visitors) add(round collector.TrafficRound, s situation) {
	pods := v.current
	v.current = v.latest
	newer := gather(round, pods.new, s)
	older := gather(round, pods.old, situation{assumesRefusals: s.assumesRefusals})
	v.waiting = newer.waiting
	v.newHanging = newer.hanging
	v.oldHanging = older.hanging

	counted := guard.Period{New: newer.connected, Old: older.connected}
	if v.countsRefusals {
		counted.New = counted.New.Plus(failures(newer.refused))
	}
	if v.oldHaveAccepted {
		counted.Old = counted.Old.Plus(failures(older.refused))
	}
	v.oldHaveAccepted = v.oldHaveAccepted || older.connected.Total > 0
	v.oldHaveRefused = v.oldHaveRefused || older.refused > 0
	if !pods.newIsReady {
		return
	}
	// A round in which the pod has started again may have requests that its predecessor accepted.
	if v.rounds > 0 || len(v.periods) == 0 {
		v.hasAccepted = v.hasAccepted || newer.connected.Total > 0
	}
	v.rounds++
	if newer.refused+newer.unreachable > 0 {
		v.wasRefused = true
		v.wasRefusedLate = v.wasRefusedLate || !s.newIsStarting
	}
	isClosed := s.newIsClosed || v.wasRefused && !v.countsRefusals
	if isClosed && counted.New.Total == 0 {
		return
	}
	if pods.share.fewest == 0 { // the old pods served only for a part of the round, if at all
		counted.Old = guard.Tally{}
	}
	pods.share.newIsCutOff = pods.share.newIsCutOff || isClosed || s.isNodeSilent
	pods.share.oldAreDown = pods.share.fewest == 0 || s.oldAreFailing || v.oldHaveRefused && !v.oldHaveAccepted
	at := slices.Index(v.shares, pods.share)
	if at < 0 {
		at = len(v.shares)
		v.shares = append(v.shares, pods.share)
		v.periods = append(v.periods, guard.Period{})
	}
	v.periods[at] = v.periods[at].Plus(counted)
	v.lastPeriod = at
}

// hanging returns the requests that the new pod leaves unanswered. They mean nothing if the old pods have them too, as with long polling.
func (v *visitors) hanging() uint64 {
	const commonShare = 0.05
	oldHangToo := float64(v.oldHanging) > commonShare*float64(v.periods.Sum().Old.Total+v.oldHanging)
	if oldHangToo {
		return 0
	}
	return v.newHanging
}

// counts returns the periods, in which hanging requests count as failed.
func (v *visitors) counts() guard.Periods {
	hanging := v.hanging()
	if hanging == 0 || len(v.periods) == 0 {
		return v.periods
	}
	periods := slices.Clone(v.periods)
	periods[v.lastPeriod] = periods[v.lastPeriod].Plus(guard.Period{New: failures(hanging), Old: failures(v.oldHanging)})
	return periods
}

func (v *visitors) sum() guard.Period { return v.counts().Sum() }

// failedInOutages counts the new version's failures while the old pods were down too.
func (v *visitors) failedInOutages() (failed uint64) {
	for i, s := range v.shares {
		if s.oldAreDown {
			failed += v.periods[i].New.Failed
		}
	}
	return failed
}

func (v *visitors) describe() string {
	sum := v.sum()
	text := fmt.Sprintf("%d of %d requests to the new pod failed, against %d of %d to the old pods", sum.New.Failed, sum.New.Total, sum.Old.Failed, sum.Old.Total)
	if hanging := v.hanging(); hanging > 0 {
		text += fmt.Sprintf(", and %d of those failures have had no response for more than %s", hanging, collector.HangTime)
	}
	if len(v.silent) == 0 {
		return text
	}
	named := strings.Join(v.silent[:min(len(v.silent), maxSilentNamed)], ", ")
	if more := len(v.silent) - maxSilentNamed; more > 0 {
		named += fmt.Sprintf(" and %d more", more)
	}
	return text + " (nodes that did not report their requests: " + named + ")"
}
