package table

import (
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// maxName bounds the name of a subject, in bytes.
const maxName = 2048

// Subject is a thing with metrics.
type Subject struct {
	// Name begins with the type of the subject and a slash, as in node/a.
	Name string
	// Object is what a user must be allowed to read. A subject may get several objects, all in one namespace.
	Object       fsm.Key
	NamespaceUID types.UID
}

// maxSums is the most metrics of a subject that are sums over nodes.
const maxSums = 3

// Part is one node's share of a subject's values.
type Part struct {
	// Values has the order of the subject's metrics. NaN stands for a share that is missing.
	Values [maxSums]float64
	// Latency has the requests a second in each bucket.
	Latency [nodestats.Buckets]float32
}

// shape describes the subjects of one type.
type shape struct {
	metrics           []string // the sums, then the quantiles
	quantiles         []float64
	hourOnly, traffic bool
}

var (
	requests = &shape{metrics: []string{"requests", "errors", "p50", "p95"}, quantiles: []float64{.5, .95}, traffic: true}
	shapes   = map[string]*shape{
		"pod":     {metrics: []string{"cpu", "memory"}, hourOnly: true},
		"app":     {metrics: []string{"cpu", "memory"}},
		"node":    {metrics: []string{"cpu", "memory", "disk"}},
		"service": {metrics: []string{"connections", "failures"}, traffic: true},
		"site":    requests, "route": requests,
	}
)

// HasTraffic reports whether the subject is a Service, a site or a route.
func HasTraffic(name string) bool {
	s := shapeOf(name)
	return s != nil && s.traffic
}

func shapeOf(name string) *shape {
	kind, rest, _ := strings.Cut(name, "/")
	if rest == "" || len(name) > maxName {
		return nil
	}
	return shapes[kind]
}

func (s *shape) sums() int { return len(s.metrics) - len(s.quantiles) }

// bytes is the size of all rings of a subject.
func (s *shape) bytes() int {
	if s.hourOnly {
		return len(s.metrics) * hourSteps * valueBytes
	}
	return len(s.metrics) * (hourSteps + 2*daySteps) * valueBytes
}

// minutes is how long a subject's values are kept.
func (s *shape) minutes() int64 {
	if s.hourOnly {
		return hourSteps
	}
	return daySteps * stepMinutes
}
