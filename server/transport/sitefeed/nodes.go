package sitefeed

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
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
// while it still serves, unless all nodes are leaving. So is a node behind NAT, unless there is no other.
func Addresses(v fsm.View, ports ...uint16) []string {
	var addresses, leaving, behindNAT []string
	for _, n := range Selected(v) {
		report := feed.ReportOf(n)
		open := report.Ports
		_, excluded := n.Labels[corev1.LabelNodeExcludeBalancers]
		missesPort := slices.ContainsFunc(ports, func(p uint16) bool { return !slices.Contains(open, p) })
		switch {
		case excluded, len(open) == 0, missesPort:
		case len(NodeAddresses(n)) == 0:
			behindNAT = append(behindNAT, dualstack.NodeAddrs(n).Strings()...)
		case report.Leaving, n.Spec.Unschedulable, n.DeletionTimestamp != nil:
			leaving = append(leaving, NodeAddresses(n)...)
		default:
			addresses = append(addresses, NodeAddresses(n)...)
		}
		if len(addresses) >= maxAddresses {
			break
		}
	}
	if len(addresses) == 0 {
		addresses = leaving
	}
	if len(addresses) == 0 {
		addresses = behindNAT
	}
	addresses = addresses[:min(len(addresses), maxAddresses)]
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// NodeAddresses returns the addresses at which clients reach a node. It skips those that would make a status invalid.
func NodeAddresses(n *corev1.Node) (addresses []string) {
	for _, ip := range nodenet.PublishedAddrs(n) {
		addresses = append(addresses, ip.Unmap().WithZone("").String())
	}
	return addresses
}
