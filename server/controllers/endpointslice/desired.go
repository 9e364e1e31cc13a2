package endpointslice

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
)

// maxEndpoints is how many endpoints one slice holds, as in Kubernetes.
const maxEndpoints = 100

// group holds the endpoints of one IP family whose pods resolve the Service's ports to the same numbers.
type group struct {
	family    corev1.IPFamily
	key       string // the ports' JSON
	ports     []discoveryv1.EndpointPort
	endpoints []discoveryv1.Endpoint
}

// desired returns the slices that the Service should have. An endpoint stays in its current slice, so adding or removing
// a pod changes only one slice. A Service without endpoints has one empty slice.
func desired(v fsm.View, s *corev1.Service, existing map[string]*discoveryv1.EndpointSlice) []*discoveryv1.EndpointSlice {
	var out []*discoveryv1.EndpointSlice
	families := s.Spec.IPFamilies
	if len(families) == 0 { // the allocator has not assigned families to this Service
		families = []corev1.IPFamily{corev1.IPv4Protocol}
	}
	for _, family := range families {
		for _, g := range groups(v, s, family) {
			out = append(out, g.pack(s, existing)...)
		}
	}
	return out
}

// podIP returns the pod's address of the family, or "".
func podIP(pod *corev1.Pod, family corev1.IPFamily) string {
	for _, ip := range append([]corev1.PodIP{{IP: pod.Status.PodIP}}, pod.Status.PodIPs...) {
		if a, err := netip.ParseAddr(ip.IP); err == nil && dualstack.Family(a) == family {
			return a.String()
		}
	}
	return ""
}

func groups(v fsm.View, s *corev1.Service, family corev1.IPFamily) []*group {
	byKey := map[string]*group{}
	var numbers []byte // the pod's port numbers, which decide its group
	for o := range kinds.SelectedPods(v, s.Namespace, labels.SelectorFromValidatedSet(s.Spec.Selector)) {
		pod := o.Value.(*corev1.Pod)
		ip := podIP(pod, family)
		if ip == "" || podrules.HasEnded(pod) {
			continue
		}
		numbers = numbers[:0]
		for _, p := range s.Spec.Ports {
			number, _ := targetPort(s, p, pod)
			numbers = binary.BigEndian.AppendUint32(numbers, uint32(number))
		}
		g, ok := byKey[string(numbers)]
		if !ok {
			ports := resolvePorts(s, pod)
			data, _ := json.Marshal(ports) // cannot fail, because ports contain only numbers and strings
			g = &group{family: family, key: string(data), ports: ports}
			byKey[string(numbers)] = g
		}
		g.endpoints = append(g.endpoints, endpoint(v, s, pod, ip))
	}
	if len(byKey) == 0 {
		return []*group{{family: family}}
	}
	return slices.SortedFunc(maps.Values(byKey), func(a, b *group) int { return strings.Compare(a.key, b.key) })
}

// pack distributes the endpoints over slices. An endpoint stays in its slice. New endpoints fill the existing slices first,
// and then new slices.
func (g *group) pack(s *corev1.Service, existing map[string]*discoveryv1.EndpointSlice) []*discoveryv1.EndpointSlice {
	unplaced := make(map[string]discoveryv1.Endpoint, len(g.endpoints))
	for _, e := range g.endpoints {
		unplaced[string(e.TargetRef.UID)] = e
	}
	var out []*discoveryv1.EndpointSlice
	for n := 0; len(out) <= len(g.endpoints)/maxEndpoints+len(existing); n++ {
		next := g.newSlice(s, n)
		if have := existing[next.Name]; have != nil {
			next.Endpoints = g.kept(have, unplaced)
		}
		out = append(out, next)
	}
	rest := slices.DeleteFunc(slices.Clone(g.endpoints), func(e discoveryv1.Endpoint) bool {
		_, isUnplaced := unplaced[string(e.TargetRef.UID)]
		return !isUnplaced
	})
	for _, slice := range out {
		n := min(len(rest), maxEndpoints-len(slice.Endpoints))
		slice.Endpoints = append(slice.Endpoints, rest[:n]...)
		rest = rest[n:]
	}
	out = slices.DeleteFunc(out, func(slice *discoveryv1.EndpointSlice) bool { return len(slice.Endpoints) == 0 })
	if len(out) == 0 {
		out = append(out, g.newSlice(s, 0))
	}
	return out
}

// kept returns the current versions of the endpoints that stay in a slice, and removes them from unplaced.
func (g *group) kept(slice *discoveryv1.EndpointSlice, unplaced map[string]discoveryv1.Endpoint) []discoveryv1.Endpoint {
	var kept []discoveryv1.Endpoint
	for _, e := range slice.Endpoints {
		if e.TargetRef == nil {
			continue
		}
		if current, ok := unplaced[string(e.TargetRef.UID)]; ok {
			kept = append(kept, current)
			delete(unplaced, string(e.TargetRef.UID))
		}
	}
	return kept
}

// resolvePorts turns the Service's ports into the numbers that they have in the pod.
func resolvePorts(s *corev1.Service, pod *corev1.Pod) []discoveryv1.EndpointPort {
	var out []discoveryv1.EndpointPort
	for _, p := range s.Spec.Ports {
		number, ok := targetPort(s, p, pod)
		if !ok {
			continue
		}
		name := p.Name
		protocol := p.Protocol
		out = append(out, discoveryv1.EndpointPort{Name: &name, Protocol: &protocol, Port: &number, AppProtocol: p.AppProtocol})
	}
	return out
}

func targetPort(s *corev1.Service, p corev1.ServicePort, pod *corev1.Pod) (int32, bool) {
	if p.TargetPort.Type == intstr.Int {
		if p.TargetPort.IntVal == 0 {
			return p.Port, true
		}
		return p.TargetPort.IntVal, true
	}
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		for _, cp := range c.Ports {
			if cp.Name == p.TargetPort.StrVal && cp.Protocol == p.Protocol {
				return cp.ContainerPort, true
			}
		}
	}
	return serviceproxy.FallbackPort(s, p.Name)
}

func endpoint(v fsm.View, s *corev1.Service, pod *corev1.Pod, ip string) discoveryv1.Endpoint {
	serving := podutil.Ready(pod)
	terminating := pod.DeletionTimestamp != nil
	ready := s.Spec.PublishNotReadyAddresses || (serving && !terminating)
	if terminating && serviceproxy.ForwardsAllPorts(s) {
		ready = false // so that clients wait for the pod's replacement
	}
	e := discoveryv1.Endpoint{
		Addresses:  []string{ip},
		Conditions: discoveryv1.EndpointConditions{Ready: &ready, Serving: &serving, Terminating: &terminating},
		TargetRef:  &corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
	}
	if pod.Spec.NodeName != "" {
		e.NodeName = &pod.Spec.NodeName
	}
	if zone := zoneOf(v, pod); zone != "" {
		e.Zone = &zone
	}
	if ready {
		e.Hints = hints(s, &e)
	}
	if pod.Spec.Hostname != "" && pod.Spec.Subdomain == s.Name {
		e.Hostname = &pod.Spec.Hostname
	}
	return e
}

// zoneOf returns the zone of the pod's node. As in Kubernetes, changing a node's zone does not update the slices
// immediately.
func zoneOf(v fsm.View, pod *corev1.Pod) string {
	if node, ok := v.Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName}); ok {
		return node.Value.GetLabels()[corev1.LabelTopologyZone]
	}
	return ""
}

// hints returns the endpoint's topology hints, if the Service asks for traffic to stay in the same zone or on the same
// node.
func hints(s *corev1.Service, e *discoveryv1.Endpoint) *discoveryv1.EndpointHints {
	if s.Spec.TrafficDistribution == nil {
		return nil
	}
	var h discoveryv1.EndpointHints
	if e.Zone != nil {
		h.ForZones = []discoveryv1.ForZone{{Name: *e.Zone}}
	}
	if e.NodeName != nil && *s.Spec.TrafficDistribution == corev1.ServiceTrafficDistributionPreferSameNode {
		h.ForNodes = []discoveryv1.ForNode{{Name: *e.NodeName}}
	}
	if h.ForZones == nil && h.ForNodes == nil {
		return nil
	}
	return &h
}

// newSlice returns the group's n-th slice, without any endpoints.
func (g *group) newSlice(s *corev1.Service, n int) *discoveryv1.EndpointSlice {
	h := fnv.New32a()
	fmt.Fprintf(h, "%s %s %d", s.UID, g.key, n)
	if g.family != corev1.IPv4Protocol { // IPv4 slices keep the names under which they are stored
		fmt.Fprint(h, g.family)
	}
	sliceLabels := maps.Clone(s.Labels)
	if sliceLabels == nil {
		sliceLabels = map[string]string{}
	}
	sliceLabels[discoveryv1.LabelServiceName] = s.Name
	sliceLabels[discoveryv1.LabelManagedBy] = managedBy
	delete(sliceLabels, corev1.IsHeadlessService) // the proxy would ignore the slice
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		sliceLabels[corev1.IsHeadlessService] = ""
	}
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Name:            fmt.Sprintf("%s-%08x", s.Name, h.Sum32()),
			GenerateName:    s.Name + "-",
			Namespace:       s.Namespace,
			Labels:          sliceLabels,
			OwnerReferences: []metav1.OwnerReference{owner(s)},
		},
		AddressType: discoveryv1.AddressType(g.family),
		Ports:       g.ports,
	}
}
