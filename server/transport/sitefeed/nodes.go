package sitefeed

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sites/feed"
)

// maxAddresses is the most that a Gateway's status holds. It also keeps a large cluster from rewriting every Ingress
// whenever a node comes or goes.
const maxAddresses = 16

// SettingsKey is the ConfigMap of the cluster's settings.
var SettingsKey = fsm.Key{Resource: "configmaps", Namespace: feed.SettingsNamespace, Name: feed.SettingsName}

// Settings returns the cluster's settings for sites.
func Settings(v fsm.View) feed.Settings {
	s, _ := feed.ParseSettings(get[*corev1.ConfigMap](v, SettingsKey)) // admission has reported the error
	return s
}

// get returns an object, or nil.
func get[T fsm.Value](v fsm.View, k fsm.Key) (obj T) {
	if o, ok := v.Get(k); ok {
		obj, _ = o.Value.(T)
	}
	return obj
}

// Selected returns the ready nodes that the settings select, sorted by name.
func Selected(v fsm.View) []*corev1.Node {
	selector := Settings(v).Nodes
	var nodes []*corev1.Node
	for o := range v.List("nodes", "") {
		n := o.Value.(*corev1.Node)
		if selector.Matches(labels.Set(n.Labels)) && podrules.NodeReady(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Serving returns the selected nodes that listen on some port.
func Serving(v fsm.View) []*corev1.Node {
	return slices.DeleteFunc(Selected(v), func(n *corev1.Node) bool {
		r := feed.ReportOf(n)
		return len(r.Ports) == 0 && !r.OwnAddresses
	})
}

// Addresses returns sorted addresses of nodes that listen on all the ports, for a status. A leaving node is left out
// while it still serves, unless all nodes are leaving.
func Addresses(v fsm.View, ports ...uint16) []string {
	var addresses, lastResort []string
	for _, n := range Selected(v) {
		report := feed.ReportOf(n)
		open := report.Ports
		_, excluded := n.Labels[corev1.LabelNodeExcludeBalancers]
		missesPort := slices.ContainsFunc(ports, func(p uint16) bool { return !slices.Contains(open, p) })
		switch {
		case excluded, len(open) == 0, missesPort:
		case report.Leaving, n.Spec.Unschedulable, n.DeletionTimestamp != nil:
			lastResort = append(lastResort, NodeAddresses(n)...)
		default:
			addresses = append(addresses, NodeAddresses(n)...)
		}
		if len(addresses) >= maxAddresses {
			break
		}
	}
	if len(addresses) == 0 {
		addresses = lastResort
	}
	addresses = addresses[:min(len(addresses), maxAddresses)]
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// NodeAddresses returns a node's external addresses, or else its internal addresses.
func NodeAddresses(n *corev1.Node) []string {
	var addresses []string
	for _, kind := range []corev1.NodeAddressType{corev1.NodeExternalIP, corev1.NodeInternalIP} {
		for _, a := range n.Status.Addresses {
			// One node's malformed address must not make every status invalid.
			if ip, err := netip.ParseAddr(a.Address); a.Type == kind && err == nil {
				addresses = append(addresses, ip.Unmap().WithZone("").String())
			}
		}
		if len(addresses) > 0 {
			break
		}
	}
	return addresses
}
