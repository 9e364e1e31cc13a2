package series

import (
	"cmp"
	"iter"
	"math"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/monitoring/history/series/table"
)

const (
	nodes    = "nodes"
	services = "services"
)

// trafficResources has the resources by kind. A TLSRoute has no series, because Holt does not see its requests.
var trafficResources = map[string]string{nodestats.KindService: services, "Ingress": "ingresses.networking.k8s.io",
	"HTTPRoute": gateway.HTTPRoutes, "GRPCRoute": gateway.GRPCRoutes}

// subjects adds the figures of samples to the subjects that they belong to.
type subjects struct {
	view  fsm.View
	table *table.Table
}

func namespaceUID(v fsm.View, name string) types.UID {
	if o, exists := v.Get(fsm.Key{Resource: "namespaces", Name: name}); exists {
		return o.Value.GetUID()
	}
	return ""
}

func (s subjects) add(name string, object fsm.Key, parts ...table.Part) {
	s.table.Add(table.Subject{Name: name, Object: object, NamespaceUID: namespaceUID(s.view, object.Namespace)}, parts...)
}

func (s subjects) addNode(name string, parts ...table.Part) {
	s.add("node/"+name, fsm.Key{Resource: nodes, Name: name}, parts...)
}

func (s subjects) addPod(pod *fsm.Object, parts ...table.Part) {
	app := apps.Of(s.view, pod)
	s.add("app/"+apps.ID(app), app, parts...)
	s.add("pod/"+pod.Namespace+"/"+pod.Name, pod.Key, parts...)
}

func (s subjects) addService(key fsm.Key, p table.Part) {
	s.add("service/"+key.Namespace+"/"+key.Name, key, p)
}

func (s subjects) pods(node string) iter.Seq[*fsm.Object] {
	return s.view.ByIndex("pods", kinds.ByNode, node)
}

// addLost keeps the subjects of a node that is not ready. An app's sum is then that of its other pods.
func (s subjects) addLost(node string) {
	s.addNode(node)
	for pod := range s.pods(node) {
		s.addPod(pod)
	}
}

// addUse adds the usage of a node and its pods. If the node did not respond, its running pods count as missing from their
// apps' sums.
func (s subjects) addUse(node string, sample *nodestats.Sample, silent bool) {
	s.addNode(node, usePart(sample.Node, sample.Disk))
	for pod := range s.pods(node) {
		use, measured := sample.Pods[pod.Namespace+"/"+pod.Name]
		if measured && use.NanoCores == nil && sample.Node.NanoCores != nil { // a pod that starts or ends must not leave a gap in its app
			use.NanoCores = new(uint64)
		}
		if measured || silent && pod.Value.(*corev1.Pod).Status.Phase == corev1.PodRunning {
			s.addPod(pod, usePart(use, nil))
		}
	}
}

func usePart(use nodestats.Use, disk *uint64) table.Part {
	value := func(n *uint64) float64 {
		if n == nil {
			return math.NaN()
		}
		return float64(*n)
	}
	return table.Part{Values: [...]float64{value(use.NanoCores) / 1e9, value(use.Memory), value(disk)}}
}

// addServices starts the sum of each Service at zero, because agents report only Services with clients.
func (s subjects) addServices() {
	for o := range s.view.List(services, "") {
		if serviceproxy.Serves(o.Value.(*corev1.Service)) {
			s.addService(o.Key, table.Part{})
		}
	}
}

func (s subjects) addTraffic(t nodestats.Traffic, window time.Duration) {
	o, exists := s.view.Get(fsm.Key{Resource: trafficResources[t.Kind], Namespace: t.Namespace, Name: t.Name})
	if !exists || t.Path == nodestats.NoPath {
		return
	}
	p := trafficPart(t, window.Seconds())
	if o.Resource == services {
		s.addService(o.Key, p)
		return
	}
	site := o.Namespace + "/" + cmp.Or(t.Host, "*")
	s.add("site/"+site, fsm.Key{Resource: o.Resource, Namespace: o.Namespace}, p)
	s.add("route/"+site+"/"+strings.ToLower(t.Kind)+"/"+o.Name+"/"+t.Path, o.Key, p)
}

func trafficPart(t nodestats.Traffic, seconds float64) (p table.Part) {
	if t.Reset {
		p.Values[0] = math.NaN()
		p.Values[1] = math.NaN()
		return p
	}
	p.Values[0] = float64(t.Total) / seconds
	p.Values[1] = float64(t.Failed) / seconds
	for i, n := range t.Latency {
		p.Latency[i] = float32(float64(n) / seconds)
	}
	return p
}
