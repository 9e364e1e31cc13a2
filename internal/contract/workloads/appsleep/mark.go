package appsleep

import (
	"strconv"
	"strings"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
)

// Label carries the Mark on the EndpointSlices of a Service.
const Label = "holt.dev/sleep"

// Mark tells the proxies how to treat the clients of a Service. It is empty unless an app behind the Service may sleep, or its
// last pod is being replaced.
//
// With any other mark, a client waits while no endpoint accepts it. Terminating endpoints get no clients, except with
// MarkReplacingSlowly. With a mark that IsAsleep, all endpoints are ignored, and a client causes a WakeRequest.
type Mark string

// MarkAwake is the mark while no app behind the Service is asleep.
const MarkAwake Mark = "awake"

const asleepPrefix = "asleep-"

// MarkAsleep returns the mark for one period of sleep. The token must differ from those of earlier periods.
func MarkAsleep(token uint64) Mark { return Mark(asleepPrefix + strconv.FormatUint(token, 36)) }

// IsAsleep reports whether clients must wake an app before they get an endpoint.
func (m Mark) IsAsleep() bool { return strings.HasPrefix(string(m), asleepPrefix) }

const replacingPrefix = "replacing-"

// MarkReplacing returns the mark of an app whose last pod is being replaced. The leader removes it at the given time. Agents of
// v0.4.0 ignore it.
func MarkReplacing(end time.Time) Mark {
	return Mark(replacingPrefix + strconv.FormatInt(end.Unix(), 10))
}

// MarkReplacingSlowly takes the place of that mark while the old pod is still serving long after its deletion.
const MarkReplacingSlowly Mark = replacingPrefix + "slowly"

// IsReplacing reports whether clients wait for the replacement of a pod.
func (m Mark) IsReplacing() bool { return strings.HasPrefix(string(m), replacingPrefix) }

// End returns the time in a result of MarkReplacing. It reports false for any other mark.
func (m Mark) End() (time.Time, bool) {
	seconds, err := strconv.ParseInt(strings.TrimPrefix(string(m), replacingPrefix), 10, 64)
	return time.Unix(seconds, 0), m.IsReplacing() && err == nil
}

// SkipsTerminating reports whether clients wait instead of going to a terminating pod, which might exit before it has answered.
func (m Mark) SkipsTerminating() bool { return m != "" && m != MarkReplacingSlowly }

// MaxWait returns how long a client waits for an endpoint.
func (m Mark) MaxWait() time.Duration {
	if m.IsReplacing() {
		return MaxReplacementWait
	}
	return MaxWait
}

// MarkOf returns the mark of a Service. Its slices change one at a time, so it is asleep while any of them says so.
func MarkOf(all []*discoveryv1.EndpointSlice) (mark Mark) {
	for _, slice := range all {
		own := Mark(slice.Labels[Label])
		if own.IsAsleep() {
			return own
		}
		if own == MarkAwake || own.IsReplacing() && mark == "" {
			mark = own
		}
	}
	return mark
}

// These limits apply to the clients that wait for one Service in one proxy.
const (
	MaxWaiters = 1024
	// MaxWait is the limit for a wake, and MaxReplacementWait for the replacement of a pod.
	MaxWait            = time.Minute
	MaxReplacementWait = 30 * time.Second
	// WakeInterval is how often a waiting client repeats its WakeRequest.
	WakeInterval = time.Second

	// The clients that have waited take turns to dial. If they all dialed at once, a listener with a small backlog would fall
	// back to SYN cookies, and reset those whose first packet it has had no room for.

	// DialInterval is the pause between the end of one such dial and the next.
	DialInterval = time.Millisecond
	// LongestTurn is how long an unanswered dial holds up the next. A listener whose queue is full drops SYNs, and this pause
	// keeps their repetitions from arriving all at once.
	LongestTurn = 20 * time.Millisecond
)

// RedialDelay is the pause before a client dials again, after it has found that a new pod does not listen yet.
func RedialDelay(podReadyFor time.Duration) time.Duration {
	return min(max(podReadyFor/8, 2*time.Millisecond), time.Second)
}
