package fence

import (
	"strings"
	"time"
)

// RestartAnnotation of a Node announces a restart of its agent. A leader does not declare the node lost during the announced
// time, counted from when it sees the value. The pods may therefore run for that time, counted from before the agent's
// write. The next agent removes the annotation once the pods have their usual deadlines again, or else the leader does after that time.
const RestartAnnotation = "holt.dev/restarting"

// MaxDowntime bounds the time that an agent may announce.
const MaxDowntime = 15 * time.Minute

// Restart returns a value of RestartAnnotation. The timestamp only makes each restart's value unique.
func Restart(downtime time.Duration, now time.Time) string {
	return downtime.String() + " from " + now.UTC().Format(time.RFC3339Nano)
}

// RestartGrace returns how long a leader waits for a node with this value. It is zero for a malformed value.
func RestartGrace(value string) time.Duration {
	text, _, _ := strings.Cut(value, " ")
	downtime, _ := time.ParseDuration(text)
	downtime = min(max(downtime, 0), MaxDowntime)
	return downtime + downtime/drift
}
