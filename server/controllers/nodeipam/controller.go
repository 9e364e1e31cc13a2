package nodeipam

import (
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

const (
	resource = "nodes"
	// exhausted is the reason of the event about a node that gets no subnet.
	exhausted = "CIDRNotAvailable"
)

// all is the only key: one plan serves every node.
var all = []fsm.Key{{Resource: resource}}

// New returns the controller that hands out subnets of the cluster's ranges, one for each IP family.
func New(cluster ...netip.Prefix) controllers.Controller {
	return controllers.Controller{
		Name:    "node-ipam-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: func(fsm.View, *fsm.Object) []fsm.Key { return all }},
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) controllers.Plan {
			return plan(v, cluster)
		},
	}
}

func plan(v fsm.View, cluster []netip.Prefix) controllers.Plan {
	var p controllers.Plan
	var without []*corev1.Node
	for o := range v.List(resource, "") {
		if node := o.Value.(*corev1.Node); node.Spec.PodCIDR == "" {
			without = append(without, node)
		}
	}
	if len(without) == 0 {
		return p
	}
	pools := make([]*pool, len(cluster))
	for i, c := range cluster {
		pools[i] = newPool(v, c)
	}
	for i, node := range without {
		var subnets []string
		for _, pool := range pools {
			subnet, ok := pool.take()
			if !ok {
				complain(v, &p, without[i:], pool.cluster)
				return p
			}
			subnets = append(subnets, subnet.String())
		}
		n := node.DeepCopy()
		n.Spec.PodCIDR, n.Spec.PodCIDRs = subnets[0], subnets
		p.Update(resource, n)
	}
	return p
}

// complain says that there is no subnet left for some nodes, unless the user is told already: every change of any node
// comes by here.
func complain(v fsm.View, p *controllers.Plan, nodes []*corev1.Node, cluster netip.Prefix) {
	told := map[types.UID]bool{}
	for o := range v.List("events", metav1.NamespaceDefault) {
		if e := o.Value.(*corev1.Event); e.Reason == exhausted {
			told[e.InvolvedObject.UID] = true
		}
	}
	for _, node := range nodes {
		if !told[node.UID] {
			p.Record(resource, node, corev1.EventTypeWarning, exhausted,
				"The cluster's range "+cluster.String()+" has no free subnet for this node")
		}
	}
}
