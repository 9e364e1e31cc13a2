package usage

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/collector"
)

const (
	nodes = "nodes"
	pods  = "pods"
)

func allNodes(v fsm.View) []*corev1.Node {
	var all []*corev1.Node
	for o := range v.List(nodes, "") {
		all = append(all, o.Value.(*corev1.Node))
	}
	return all
}

// Nodes returns the resource usage of nodes as NodeMetrics.
func (g *Gatherer) Nodes(ctx context.Context, v fsm.View, _, name string) []fsm.Value {
	all := allNodes(v)
	if name != "" {
		o, ok := v.Get(fsm.Key{Resource: nodes, Name: name})
		if !ok {
			return nil
		}
		all = []*corev1.Node{o.Value.(*corev1.Node)}
	}
	summaries := g.collector.Summaries(ctx, all, collector.CPUAndMemory)
	var out []fsm.Value
	for _, node := range all {
		s := summaries[node.Name]
		if s == nil {
			continue
		}
		if used, ok := resourceList(s.Node.CPU, s.Node.Memory); ok {
			out = append(out, &metricsv1beta1.NodeMetrics{ObjectMeta: metricsMeta(node), Timestamp: s.Node.CPU.Time,
				Window: metav1.Duration{Duration: collector.MeasuringInterval}, Usage: used})
		}
	}
	return out
}

// Pods returns the resource usage of pods as PodMetrics.
func (g *Gatherer) Pods(ctx context.Context, v fsm.View, namespace, name string) []fsm.Value {
	selected := selectPods(v, namespace, name)
	places := map[string]bool{}
	var ask []*corev1.Node
	for _, pod := range selected {
		if o, ok := v.Get(fsm.Key{Resource: nodes, Name: pod.Spec.NodeName}); ok && !places[pod.Spec.NodeName] {
			places[pod.Spec.NodeName] = true
			ask = append(ask, o.Value.(*corev1.Node))
		}
	}
	stats := map[string]map[string]*nodestats.Pod{} // by node and UID
	for node, summary := range g.collector.Summaries(ctx, ask, collector.CPUAndMemory) {
		stats[node] = byUID(summary)
	}
	var out []fsm.Value
	for _, pod := range selected {
		if m := measured(pod, stats[pod.Spec.NodeName][string(pod.UID)]); m != nil {
			out = append(out, m)
		}
	}
	return out
}

// Known returns the usage of a pod that Follow has last seen, or nil. It makes no request.
func (g *Gatherer) Known(pod *corev1.Pod) *metricsv1beta1.PodMetrics {
	s := g.lastSummary(pod.Spec.NodeName)
	if s == nil {
		return nil
	}
	for i := range s.Pods {
		if s.Pods[i].PodRef.UID == pod.UID {
			return measured(pod, &s.Pods[i])
		}
	}
	return nil
}

func selectPods(v fsm.View, namespace, name string) []*corev1.Pod {
	if name != "" {
		if o, ok := v.Get(fsm.Key{Resource: pods, Namespace: namespace, Name: name}); ok {
			return []*corev1.Pod{o.Value.(*corev1.Pod)}
		}
		return nil
	}
	var all []*corev1.Pod
	for o := range v.List(pods, namespace) {
		all = append(all, o.Value.(*corev1.Pod))
	}
	return all
}

func byUID(s *nodestats.Summary) map[string]*nodestats.Pod {
	found := map[string]*nodestats.Pod{}
	for i := range s.Pods {
		found[string(s.Pods[i].PodRef.UID)] = &s.Pods[i]
	}
	return found
}

// measured converts a pod's statistics. It returns nil unless the pod and all its containers were measured.
func measured(pod *corev1.Pod, s *nodestats.Pod) *metricsv1beta1.PodMetrics {
	if s == nil || len(s.Containers) == 0 {
		return nil
	}
	m := &metricsv1beta1.PodMetrics{ObjectMeta: metricsMeta(pod), Window: metav1.Duration{Duration: collector.MeasuringInterval}}
	for _, c := range s.Containers {
		used, ok := resourceList(c.CPU, c.Memory)
		if !ok {
			return nil
		}
		m.Timestamp = c.CPU.Time
		m.Containers = append(m.Containers, metricsv1beta1.ContainerMetrics{Name: c.Name, Usage: used})
	}
	return m
}

// metricsMeta returns the metadata for the metrics of obj. The creation time is the time of the request.
func metricsMeta(obj metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: obj.GetName(), Namespace: obj.GetNamespace(), Labels: obj.GetLabels(),
		CreationTimestamp: metav1.NewTime(time.Now().Truncate(time.Second))}
}

func resourceList(c *nodestats.CPU, m *nodestats.Memory) (corev1.ResourceList, bool) {
	if c == nil || c.UsageNanoCores == nil || m == nil || m.WorkingSetBytes == nil {
		return nil, false
	}
	cpu := resource.NewScaledQuantity(int64(*c.UsageNanoCores), resource.Nano)
	cpu.Format = resource.DecimalSI
	return corev1.ResourceList{corev1.ResourceCPU: *cpu,
		corev1.ResourceMemory: *resource.NewQuantity(int64(*m.WorkingSetBytes), resource.BinarySI)}, true
}
