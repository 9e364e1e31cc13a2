package overview

import (
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
)

// manyElections is more elections than a rolling upgrade causes.
const manyElections = 5

// checkElections reports the worst figures once, because all servers see roughly the same elections.
func checkElections(r *Result, servers []holtapi.ServerStatus) {
	var frequent, grown holtapi.ServerStatus
	for _, s := range servers {
		if s.Elections.Count > frequent.Elections.Count {
			frequent = s
		}
		if s.Elections.HeartbeatMillis > max(s.Elections.ConfiguredMillis, grown.Elections.HeartbeatMillis) {
			grown = s
		}
	}
	if e := frequent.Elections; e.Count >= manyElections {
		p := r.add(holtapi.SeverityWarning, "", "cluster", fmt.Sprintf("%d elections in the last %d minutes: servers are restarting, stalling or losing contact",
			e.Count, e.WindowSeconds/60), onMachine(frequent.Name, "holt@server"))
		p.ID = topicID("", "cluster", "elections") // the command may name another server next time
	}
	if e := grown.Elections; e.HeartbeatMillis > 0 {
		r.advise("", "cluster", fmt.Sprintf("the heartbeat timeout has grown from %s to %s after a stall, so failover takes longer "+
			"if the leader loses power; the timeout shrinks again while the cluster is stable", time.Duration(e.ConfiguredMillis)*time.Millisecond,
			time.Duration(e.HeartbeatMillis)*time.Millisecond), "holt check   # on each server")
	}
}
