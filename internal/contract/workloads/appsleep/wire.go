package appsleep

import (
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// ActivityPath is a route of agents. It answers a POST of a list of Targets with one Activity for each.
const ActivityPath = "/stats/activity"

// MaxTargets bounds that list.
const MaxTargets = 1000

// Target is either the name of a Service or the address of a pod.
type Target struct {
	types.NamespacedName
	Pod netip.Addr `json:"pod,omitzero"`
}

// IsPod reports whether the target is the address of a pod.
func (t Target) IsPod() bool { return t.Pod.IsValid() }

// Activity says how much a Target is in use. That of a pod has only Open, which counts the clients of all Services, including
// Services that have since been deleted or given other pods.
type Activity struct {
	// Open counts the connections and requests, including those that are waiting.
	Open int64 `json:"open,omitempty"`
	// Idle is the time since the last of them ended, or since the proxy began to pay attention.
	Idle time.Duration `json:"idle"`
	// Refused is set if the last of them failed because the pods did not accept its connection.
	Refused bool `json:"refused,omitempty"`
	// Mark was in effect before Open was read. So if it is asleep and nothing is open, no client can still reach a pod.
	Mark Mark `json:"mark,omitempty"`
}

// Merge combines the activity in two proxies. The result has a mark only if both have the same one.
func (a Activity) Merge(other Activity) Activity {
	merged := Activity{Open: a.Open + other.Open, Idle: a.Idle, Refused: a.Refused}
	if other.Idle < a.Idle {
		merged.Idle = other.Idle
		merged.Refused = other.Refused
	}
	if a.Mark == other.Mark {
		merged.Mark = a.Mark
	}
	return merged
}

// WakePath is a route of servers. It takes a node's POST of a WakeRequest, and succeeds even if no app was asleep.
const WakePath = "/holt/v1/wake"

// WakeRequest asks for the apps behind a Service to be woken.
type WakeRequest struct {
	Namespace string `json:"namespace"`
	Service   string `json:"service"`
	// Client is the address of the first client, if it is known.
	Client netip.Addr `json:"client,omitzero"`
	// Site is set if the client came through an Ingress or a route, as in ingress/wiki.
	Site string `json:"site,omitempty"`
	// Surge says that the Service suddenly has far more clients, so its namespace's autoscalers should look at once. A server
	// of v0.4.0 sees an ordinary request, which does no harm because the Service does have clients.
	Surge bool `json:"surge,omitempty"`
}
