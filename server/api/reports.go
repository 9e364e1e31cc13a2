package api

import (
	"runtime"
	"time"
)

// maxReportDelay is how long a report waits at most, so that users' load cannot starve the agents.
const maxReportDelay = 250 * time.Millisecond

// reportPacer makes agents' writes of pods and Events give way to other requests while the processors are busy. In a rollout,
// hundreds arrive at once. If they all ran, each step of every other request would wait for all of them.
//
// A few reports at a time yield to the goroutines that are ready to run. So an idle server delays no report, and a slow
// disk does not limit how many are in progress.
type reportPacer struct {
	yielding chan struct{} // holds a value for each report that yields
	yield    func()
}

func newReportPacer() reportPacer {
	return reportPacer{yielding: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)), yield: runtime.Gosched}
}

// wait returns when a write may begin.
func (p reportPacer) wait(r *request) {
	_, isAgent := r.user.NodeName()
	isReport := r.info.Resource == "pods" || r.info.Resource == "events"
	if !isAgent || !isReport {
		return
	}
	select {
	case p.yielding <- struct{}{}:
		p.yield()
		<-p.yielding
	case <-time.After(maxReportDelay):
	}
}
