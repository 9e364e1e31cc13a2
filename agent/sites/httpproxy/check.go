package httpproxy

import (
	"context"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	// checkLanes is how many requests of a check one pod or Service gets at a time.
	checkLanes = 4
	// checkBodyBytes is how much of a body is read. One that is longer, or that may be a stream, is read only for checkBodyTime.
	checkBodyBytes = 1 << 20
	checkBodyTime  = 300 * time.Millisecond
)

// probe is one request of a check.
type probe struct {
	path   checkedPath
	pod    netip.Addr             // invalid if any endpoint will do
	result *nodestats.CheckResult // nil unless it was sent
}

// Check sends Holt's own requests, and returns their results in a stable order. Each request has endpoints and connections of
// its own, so it changes no counter, does not count as activity, and cannot make visitors avoid a pod.
func (p *Proxy) Check(check nodestats.Check) (results []nodestats.CheckResult) {
	window, cancel := context.WithTimeout(p.background, nodestats.CheckStartTime)
	defer cancel()
	probes := listProbes(p.choosePaths(window, check), check.Pods)
	type destination struct {
		pod     netip.Addr
		service string
	}
	queues := map[destination]chan *probe{}
	var lanes sync.WaitGroup
	for _, next := range probes {
		to := destination{pod: next.pod}
		if !next.pod.IsValid() {
			to.service = next.path.backend.spec.Endpoints.Service
		}
		if queues[to] == nil {
			queues[to] = make(chan *probe, nodestats.MaxCheckedPaths)
		}
		queues[to] <- next
	}
	for _, queue := range queues {
		close(queue)
		for range min(checkLanes, len(queue)) {
			lanes.Go(func() { p.sendProbes(window, queue) })
		}
	}
	lanes.Wait()
	for _, sent := range probes {
		if sent.result != nil {
			results = append(results, *sent.result)
		}
	}
	return results
}

// listProbes returns one probe for each path, or for each path and each of the first pods that it leads to.
func listProbes(paths []checkedPath, pods []netip.Addr) (probes []*probe) {
	if len(pods) == 0 {
		for _, path := range paths {
			probes = append(probes, &probe{path: path})
		}
		return probes
	}
	isChecked := map[netip.Addr]bool{}
	for _, pod := range pods {
		if isChecked[pod] || len(isChecked) == nodestats.MaxCheckedPods {
			continue
		}
		for _, path := range paths {
			i := slices.IndexFunc(path.addrs, func(addr netip.AddrPort) bool { return addr.Addr() == pod })
			if i >= 0 {
				isChecked[pod] = true
				path.addrs = path.addrs[i : i+1]
				probes = append(probes, &probe{path: path, pod: pod})
			}
		}
	}
	return probes
}

func (p *Proxy) sendProbes(window context.Context, queue <-chan *probe) {
	for next := range queue {
		if window.Err() != nil {
			return
		}
		next.result = p.sendProbe(next.path)
	}
}

func (p *Proxy) sendProbe(path checkedPath) *nodestats.CheckResult {
	key := path.backend.spec.Endpoints
	own := &endpoints{config: &p.config}
	own.set(key, sample(path.addrs, maxTries))
	defer own.close()
	o := path.out
	o.retry = nil
	timeout := nodestats.CheckResponseTime
	if o.timeouts.Request > 0 {
		timeout = min(timeout, o.timeouts.Request)
	}
	ctx, cancel := context.WithTimeout(p.background, timeout)
	defer cancel()

	result := &nodestats.CheckResult{Target: path.route.stats.labels.target(), Service: key.Service}
	answer, e, err := own.sendNow(ctx, path.backend, &o, nil)
	if e != nil {
		result.Pod = e.addr.Addr()
	}
	if err != nil {
		result.Outcome = outcomeOfAttempt(ctx, &o, err)
		return result
	}
	defer answer.close()
	path.markRedirectLoop(answer)
	isShort := answer.ContentLength >= 0 && answer.ContentLength <= checkBodyBytes
	if !isShort {
		defer time.AfterFunc(checkBodyTime, cancel).Stop()
	}
	read, _ := io.CopyN(io.Discard, answer, checkBodyBytes) // an error becomes the response's outcome
	result.Outcome = answer.outcome
	if isShort && read < answer.ContentLength && !result.Outcome.IsFailure() {
		result.Outcome = nodestats.BrokenBody
	}
	return result
}

// sample returns at most n of the addresses, chosen at random.
func sample(addrs []netip.AddrPort, n int) []netip.AddrPort {
	shuffled := slices.Clone(addrs)
	rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	return shuffled[:min(len(shuffled), n)]
}
