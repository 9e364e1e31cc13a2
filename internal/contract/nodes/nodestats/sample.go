package nodestats

import "time"

// SamplePath answers a server's GET with a Sample. The parameter reader identifies the server's process.
// With idle=true the answer also has the routes without requests. With use=false it has only the traffic.
const SamplePath = "/stats/sample"

// EndpointsPath answers a server's GET with a list of Counter. They count the requests that the node's sites have sent to each
// endpoint in the namespace that the parameter namespace names. Host is the endpoint's IP address. An address may have several
// counters, and those of a removed endpoint stay in the list for a minute.
const EndpointsPath = "/stats/endpoints"

// MaxWindow is the longest time that a Sample covers.
const MaxWindow = 20 * time.Minute

// KindService is the Kind of a Service's Target.
const KindService = "Service"

// NoPath is the Path of a Target for the requests to a host that match none of its paths. They count only as the outcome
// NoRoute, so that its Total is zero and adds nothing to the host's traffic.
const NoPath = "(no path)"

// LatencyBounds are the upper bounds of the buckets, in seconds. They are part of the wire format.
var LatencyBounds = [...]float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

// Buckets counts the buckets of latency. The last bucket has no upper bound.
const Buckets = len(LatencyBounds) + 1

// Sample covers the time since the same reader's previous request.
type Sample struct {
	Node Use     `json:"node"`
	Disk *uint64 `json:"disk,omitempty"` // used bytes
	// Pods has the key NAMESPACE/NAME.
	Pods map[string]Use `json:"pods,omitempty"`
	// Window is the time that Traffic covers, by the monotonic clock. It is zero if the traffic is unknown.
	Window time.Duration `json:"window,omitempty"`
	// Started says that Window begins with the start of the agent.
	Started bool      `json:"started,omitempty"`
	Traffic []Traffic `json:"traffic,omitempty"`
}

// Use is the mean use of CPU, and the present working set in bytes.
type Use struct {
	NanoCores *uint64 `json:"nanoCores,omitempty"`
	Memory    *uint64 `json:"memory,omitempty"`
}

// Target is a Service, or one host and path of an Ingress or of a Gateway's route. No part of it comes from a request.
type Target struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Host      string `json:"host,omitempty"`
	Path      string `json:"path,omitempty"`
}

// Traffic counts the connections of a Service, or the requests of a route.
type Traffic struct {
	Target
	Total  uint64 `json:"total,omitempty"`
	Failed uint64 `json:"failed,omitempty"`
	// Outcomes counts the requests that were not served.
	Outcomes Outcomes        `json:"outcomes,omitempty"`
	Latency  [Buckets]uint64 `json:"latency,omitzero"`
	// Reset says that the counts of a part of the window are lost.
	Reset bool `json:"reset,omitempty"`
}

// IsIdle reports whether no client has come.
func (t Traffic) IsIdle() bool { return t.Total+t.Failed == 0 && len(t.Outcomes) == 0 }

// Plus returns the sum, with the Target of t. It modifies neither.
func (t Traffic) Plus(other Traffic) Traffic {
	sum := Traffic{Target: t.Target, Total: t.Total + other.Total, Failed: t.Failed + other.Failed, Reset: t.Reset || other.Reset}
	sum.Outcomes.Add(t.Outcomes)
	sum.Outcomes.Add(other.Outcomes)
	for i := range sum.Latency {
		sum.Latency[i] = t.Latency[i] + other.Latency[i]
	}
	return sum
}

// Since returns what was added to a counter after an earlier reading. If a count has fallen, the result only says Reset.
func (t Traffic) Since(before Traffic) Traffic {
	reset := false
	minus := func(a, b uint64) uint64 {
		reset = reset || a < b
		return a - b
	}
	added := Traffic{Target: t.Target, Total: minus(t.Total, before.Total), Failed: minus(t.Failed, before.Failed)}
	for outcome, count := range t.Outcomes {
		if count != before.Outcomes[outcome] {
			added.Outcomes.Add(Outcomes{outcome: minus(count, before.Outcomes[outcome])})
		}
	}
	for i := range added.Latency {
		added.Latency[i] = minus(t.Latency[i], before.Latency[i])
	}
	if reset {
		return Traffic{Target: t.Target, Reset: true}
	}
	return added
}

// Open is the load that proxies have on an endpoint.
type Open struct {
	// Requests counts the requests through sites that have not ended.
	Requests uint64 `json:"requests,omitempty"`
	// Connections counts the clients' connections through Services.
	Connections uint64 `json:"connections,omitempty"`
}

// Counter is the Traffic since the creation of a counter. A new counter of the same Target has another ID.
type Counter struct {
	ID uint64
	// Started is set only for an endpoint. It is Total plus the requests that are still waiting for the head of their response.
	Started uint64 `json:",omitempty"`
	// Open is set only for an endpoint. It describes the present.
	Open Open `json:",omitzero"`
	Traffic
}

// Sample returns the part of a Sample that a Summary has. nanoCores gets each measurement of CPU, with a nil pod for the node.
func (s *Summary) Sample(nanoCores func(*Pod, *CPU) *uint64) *Sample {
	use := func(pod *Pod, cpu *CPU, memory *Memory) (u Use) {
		if cpu != nil {
			u.NanoCores = nanoCores(pod, cpu)
		}
		if memory != nil {
			u.Memory = memory.WorkingSetBytes
		}
		return u
	}
	out := &Sample{Node: use(nil, s.Node.CPU, s.Node.Memory), Pods: make(map[string]Use, len(s.Pods))}
	if s.Node.FS != nil {
		out.Disk = s.Node.FS.UsedBytes
	}
	for i := range s.Pods {
		p := &s.Pods[i]
		out.Pods[p.PodRef.Namespace+"/"+p.PodRef.Name] = use(p, p.CPU, p.Memory)
	}
	return out
}
