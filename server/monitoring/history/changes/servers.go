package changes

import (
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi/historyapi"
)

// serverHealth records the loss and the return of servers. The Node of a machine with an agent has these records already.
func (b *batch) serverHealth() {
	known := b.servers
	b.servers = map[string]time.Time{}
	for name, alive := range b.Servers() {
		patience, seen := known[name]
		if alive {
			patience = b.now
		} else if !seen { // gossip may not have found it yet
			patience = b.now.Add(setupTime)
		}
		b.servers[name] = patience
		_, isNode := b.view.Get(fsm.Key{Resource: nodes, Name: name})
		if wasLost := b.journal.faults[subject{node: name}] != ""; isNode || wasLost != alive || b.now.Before(patience) {
			continue
		}
		r := record{revision: b.view.Revision(), part: name + "-" + b.now.Format("150405"), // an idle cluster keeps its revision
			Change: historyapi.Change{Type: historyapi.Healthy, Resource: nodes, Kind: "server", Name: name, Node: name, Summary: "answers again"}}
		if !alive {
			r.Type = historyapi.Unhealthy
			r.Severity = historyapi.Error
			r.Summary = "lost"
		}
		b.add(stream{Class: failures}, &r)
	}
	if len(b.servers) < len(known) {
		b.checkDue = b.now // ends the fault of a removed server
	}
}
