package horizontalpodautoscaler

import (
	"errors"
	"fmt"
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
	"github.com/holt-project/holt/server/collector"
)

// A count of open requests describes one instant, so no decision rests on a single round.
const (
	// surgeTime is how long the load must stay high before it calls for more pods. It is a little less than three quick intervals.
	surgeTime = 550 * time.Millisecond
	// lullTime is how long the load must stay low before it calls for fewer pods. It is a little less than two slow intervals.
	lullTime = 29 * time.Second
	// statusTime is how long the status keeps a value. Each write of the status causes a plan, which could otherwise write the next.
	statusTime = 10 * time.Second
)

var errIncomplete = errors.New("a node has not reported its open requests and connections, so the load may be higher; " +
	"the node does not answer, or runs an older release")

// load is what the recent rounds say about one built-in metric of an autoscaler.
type load struct {
	demands []demand // ordered by time
	// err says why the latest round gave no demand, or one that may be too low.
	err error
	// shown is the demand whose average the status has.
	shown demand
}

// demand is the number of replicas that one round asks for.
type demand struct {
	at       time.Time
	replicas int32
	average  int64 // in thousandths
}

func (l *load) latest() demand { return l.demands[len(l.demands)-1] }

// during returns the demands of the last period. They begin with one that is at least that old, or else ok is false.
func (l *load) during(period time.Duration) (demands []demand, ok bool) {
	for i, d := range slices.Backward(l.demands) {
		if l.latest().at.Sub(d.at) >= period {
			return l.demands[i:], true
		}
	}
	return l.demands, false
}

// replicas returns the current number, unless all demands have been above it for rise, or below it for lullTime.
func (l *load) replicas(current int32, rise time.Duration) int32 {
	byReplicas := func(a, b demand) int { return int(a.replicas - b.replicas) }
	if demands, ok := l.during(rise); ok {
		current = max(current, slices.MinFunc(demands, byReplicas).replicas)
	}
	if demands, ok := l.during(lullTime); ok {
		current = min(current, slices.MaxFunc(demands, byReplicas).replicas)
	}
	return current
}

func isBuiltIn(m autoscalingv2.MetricSpec) bool {
	return m.Type == autoscalingv2.PodsMetricSourceType && autoscale.IsBuiltIn(m.Pods.Metric.Name)
}

// readBuiltIn reads a built-in metric for a regular plan.
func (t *planner) readBuiltIn(source *autoscalingv2.PodsMetricSource) (reading, error) {
	if t.traffic == nil {
		t.history.round.pending = true
		return reading{}, errPending
	}
	l := t.loadOf(source)
	if l.err != nil {
		return reading{}, l.err
	}
	if t.now.Sub(l.shown.at) >= statusTime {
		l.shown = l.latest()
	}
	return reading{l.replicas(t.scale.Spec.Replicas, surgeTime), autoscalingv2.MetricValueStatus{AverageValue: milli(l.shown.average)}}, nil
}

// loadOf adds the latest round to the load of a metric, and returns that. Unless it has an error, it has a demand.
func (t *planner) loadOf(source *autoscalingv2.PodsMetricSource) *load {
	key := fmt.Sprint(source.Metric.Name, source.Target.AverageValue.MilliValue()) // its String would modify the stored object
	l := t.history.loads[key]
	if l == nil {
		l = &load{}
		t.history.loads[key] = l
	}
	if len(l.demands) > 0 && l.latest().at.Equal(t.traffic.Time) {
		return l
	}
	d, err := t.demandOf(source)
	l.err = err
	if err != nil && !errors.Is(err, errIncomplete) {
		l.demands = nil
		return l
	}
	l.demands = append(l.demands, d)
	l.demands, _ = l.during(max(lullTime, t.surgeWindow()))
	return l
}

// demandOf applies Kubernetes' rules to the latest round. With errIncomplete, it asks for the current replicas.
func (t *planner) demandOf(source *autoscalingv2.PodsMetricSource) (demand, error) {
	if source.Metric.Selector != nil {
		return demand{}, fmt.Errorf("the metric %s has no labels; remove its selector", source.Metric.Name)
	}
	s, err := newSample(t.pods, func(pod *corev1.Pod) (value int64, known, settled bool) {
		addresses := collector.Addresses(t.view, pod)
		for _, address := range addresses {
			open := t.traffic.Endpoints[address].Open
			if source.Metric.Name == autoscale.OpenRequests {
				value += int64(open.Requests)
			} else {
				value += int64(open.Connections)
			}
		}
		return 1000 * value, len(addresses) > 0, true
	})
	if err != nil {
		return demand{}, err
	}
	replicas, measured, err := t.replicas(s, average(source.Target.AverageValue.MilliValue()))
	if err != nil {
		return demand{}, err
	}
	d := demand{at: t.traffic.Time, replicas: replicas, average: measured.average}
	current := t.scale.Spec.Replicas
	wouldShrink := replicas < current && current > ptr.Deref(t.hpa.Spec.MinReplicas, 1)
	if wouldShrink && t.traffic.MayLackClients(t.view) {
		d.replicas = current
		return d, errIncomplete
	}
	return d, nil
}
