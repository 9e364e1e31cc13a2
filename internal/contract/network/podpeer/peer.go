package podpeer

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/podrules"
)

// Resource serves the peers as JSON. Discovery does not list it.
var Resource = schema.GroupVersionResource{Group: "internal.holt.dev", Version: "v1", Resource: "podpeers"}

// Peer is the view of one pod.
type Peer struct {
	metav1.TypeMeta   `json:"-"`
	metav1.ObjectMeta `json:"metadata"`
	// Addrs is empty for a pod in the host's network, and for a pod that has ended.
	Addrs []netip.Addr `json:"addrs,omitempty"`
	Ports []Port       `json:"ports,omitempty"`
}

// Port is a named port of a container or sidecar.
type Port struct {
	Name     string          `json:"name"`
	Protocol corev1.Protocol `json:"protocol"`
	Number   uint16          `json:"number"`
}

// Of returns the view of a pod. It shares the pod's labels.
func Of(pod *corev1.Pod) *Peer {
	p := &Peer{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID,
		ResourceVersion: pod.ResourceVersion, CreationTimestamp: pod.CreationTimestamp, Labels: pod.Labels}}
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		p.addPorts(c)
	}
	if pod.Spec.HostNetwork || podrules.HasEnded(pod) {
		return p
	}
	for _, ip := range append([]corev1.PodIP{{IP: pod.Status.PodIP}}, pod.Status.PodIPs...) {
		// An address that does not parse is skipped. PodIP is empty until the pod has one.
		if addr, err := netip.ParseAddr(ip.IP); err == nil && !slices.Contains(p.Addrs, addr) {
			p.Addrs = append(p.Addrs, addr)
		}
	}
	return p
}

func (p *Peer) addPorts(c *corev1.Container) {
	for _, port := range c.Ports {
		if port.Name != "" {
			p.Ports = append(p.Ports, Port{port.Name, cmp.Or(port.Protocol, corev1.ProtocolTCP), uint16(port.ContainerPort)})
		}
	}
}

// Equal reports whether two versions of a pod are the same to every policy.
func (p *Peer) Equal(o *Peer) bool {
	return p.UID == o.UID && maps.Equal(p.Labels, o.Labels) && slices.Equal(p.Addrs, o.Addrs) && slices.Equal(p.Ports, o.Ports)
}

// DeepCopyObject implements runtime.Object.
func (p *Peer) DeepCopyObject() runtime.Object {
	return &Peer{ObjectMeta: *p.ObjectMeta.DeepCopy(), Addrs: slices.Clone(p.Addrs), Ports: slices.Clone(p.Ports)}
}
