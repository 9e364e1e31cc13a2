package overview

import (
	"fmt"
	"time"
)

// manyElections is more elections than a rolling upgrade causes.
const manyElections = 5

// Elections describes how steady the leadership is, as one server sees it.
type Elections struct {
	// Count is the number of new leaders within the last WindowSeconds.
	Count         int   `json:"count"`
	WindowSeconds int64 `json:"windowSeconds"`
	// HeartbeatMillis is the present heartbeat timeout, and ConfiguredMillis the value of --heartbeat-timeout.
	HeartbeatMillis  int64 `json:"heartbeatMillis"`
	ConfiguredMillis int64 `json:"configuredMillis"`
}

// checkElections reports the worst figures once, because all servers see much the same.
func checkElections(r *Report, servers []Server) {
	var frequent, grown Server
	for _, s := range servers {
		if s.Elections.Count > frequent.Elections.Count {
			frequent = s
		}
		if s.Elections.HeartbeatMillis > max(s.Elections.ConfiguredMillis, grown.Elections.HeartbeatMillis) {
			grown = s
		}
	}
	if e := frequent.Elections; e.Count >= manyElections {
		r.add(Warning, "", "cluster", fmt.Sprintf("%d elections in the last %d minutes: servers restart, stall or lose each other",
			e.Count, e.WindowSeconds/60), onMachine(frequent.Name, "holt@server"))
	}
	if e := grown.Elections; e.HeartbeatMillis > 0 {
		r.add(Warning, "", "cluster", fmt.Sprintf("the heartbeat timeout has grown from %s to %s after a stall, so a leader without power "+
			"is replaced later; it shrinks while all is calm", time.Duration(e.ConfiguredMillis)*time.Millisecond,
			time.Duration(e.HeartbeatMillis)*time.Millisecond), "holt check   # on each server")
	}
}
