package nodestats

import (
	"net/netip"
	"time"
)

// CheckPath answers a server's POST of a Check with a list of CheckResult. An agent of v0.4.0 answers 404.
const CheckPath = "/stats/check"

// CheckUserAgent marks the requests of a Check.
const CheckUserAgent = "holt-guard/1"

// A Check requests at most this many paths, from the first of its Pods that are endpoints. If a pod is slow, its later paths get
// no result.
const (
	MaxCheckedPaths = 32
	MaxCheckedPods  = 32
)

// A node starts no request of a Check after CheckStartTime, and waits CheckResponseTime for each. So a pod that hangs delays the
// results only once.
const (
	CheckStartTime    = 1500 * time.Millisecond
	CheckResponseTime = 5 * time.Second
	// MaxCheckTime is a little longer than the slowest Check takes.
	MaxCheckTime = CheckStartTime + CheckResponseTime + time.Second
)

// Check asks a node to send one GET request of its own for each path that the sites of a namespace declare.
type Check struct {
	Namespace string `json:"namespace"`
	// Pods get one request each for every path that leads to them. Without any, a path gets one request for each of its
	// Services, which goes to an endpoint as a visitor's would.
	Pods []netip.Addr `json:"pods,omitempty"`
	// SkippedServices names the Services that get no request.
	SkippedServices []string `json:"skippedServices,omitempty"`
}

// CheckResult says how one request of a Check has ended.
type CheckResult struct {
	Target
	// Service is the name of the Service that the path leads to.
	Service string `json:"service"`
	// Pod is invalid if the path has no endpoint.
	Pod netip.Addr `json:"pod,omitzero"`
	// Outcome is empty if the request was served or redirected.
	Outcome Outcome `json:"outcome,omitempty"`
}
