package changes

import (
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
)

// serverHealth records when servers are lost and when they return. It skips machines that also run an agent, because
// their Nodes have these records already.
func (b *batch) serverHealth() {
	known := b.servers
	b.servers = map[string]time.Time{}
	for name, alive := range b.Servers() {
		graceEnd, seen := known[name]
		if alive {
			graceEnd = b.now
		} else if !seen { // gossip may not have found it yet
			graceEnd = b.now.Add(setupTime)
		}
		b.servers[name] = graceEnd
		_, isNode := b.view.Get(fsm.Key{Resource: nodes, Name: name})
		wasLost := b.journal.faults[subject{node: name}] != ""
		changed := wasLost == alive
		if isNode || !changed || b.now.Before(graceEnd) {
			continue
		}
		// An idle cluster keeps its revision, so the time is needed to make the record's ID unique.
		r := record{revision: b.view.Revision(), part: name + "-" + b.now.Format("150405"),
			Change: holtapi.Change{Type: holtapi.ChangeHealthy, Resource: nodes, Kind: "server", Name: name, Node: name, Summary: "answers again"}}
		if !alive {
			r.Type = holtapi.ChangeUnhealthy
			r.Severity = holtapi.ChangeError
			r.Summary = "lost"
		}
		b.add(stream{Class: failures}, &r)
	}
	if len(b.servers) < len(known) {
		b.checkDue = b.now // ends the fault of a removed server
	}
}
