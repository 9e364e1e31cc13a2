package nodeipam

import (
	"fmt"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	resource = "nodes"
	// exhausted is the reason of the Event for a node that gets no subnet.
	exhausted = "CIDRNotAvailable"
)

// all is the only key: one plan serves every node.
var all = []fsm.Key{{Resource: resource}}

// New returns the controller. first are the ranges with which the cluster began, one for each IP family.
func New(first ...netip.Prefix) controllers.Controller {
	return controllers.Controller{
		Name: "node-ipam-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource: func(fsm.View, *fsm.Object) []fsm.Key { return all },
			kinds.PodRangesKey.Resource: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if o.Key != kinds.PodRangesKey && o.Key != kinds.NetworkKey && o.Key != kinds.SafeDefaultsKey {
					return nil
				}
				return all
			},
		},
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) controllers.Plan { return plan(v, first) },
	}
}

func plan(v fsm.View, first dualstack.Prefixes) (p controllers.Plan) {
	ranges := kinds.PodRanges(v, first)
	settings := map[string]string{
		podranges.Annotation:         ranges[len(first):].String(),
		nodenet.EncryptionAnnotation: string(kinds.PodEncryption(v)),
		nodenet.TrialAnnotation:      kinds.EncryptionTrial(v),
	}
	var unassigned []*corev1.Node
	for o := range v.List(resource, "") {
		if node := o.Value.(*corev1.Node); node.Spec.PodCIDR == "" {
			unassigned = append(unassigned, node)
		} else if !hasSettings(node, settings) {
			p.Update(resource, withSettings(node, settings))
		}
	}
	if len(unassigned) == 0 {
		return p
	}

	pools := make([]*pool, len(first))
	for i, r := range first {
		pools[i] = newPool(v, ranges.AllFor(r.Addr()))
	}
	warn := newWarner(v, &p)
	for _, node := range unassigned {
		subnets, err := takeEach(pools)
		if err != nil {
			warn(node, fmt.Sprintf("The node has no pod subnet because %v: %s", err, podranges.Advice))
			continue
		}
		next := withSettings(node, settings)
		next.Spec.PodCIDR = subnets[0]
		next.Spec.PodCIDRs = subnets
		p.Update(resource, next)
	}
	return p
}

// hasSettings reports whether a Node has these annotations. An empty value stands for none.
func hasSettings(node *corev1.Node, settings map[string]string) bool {
	for key, value := range settings {
		if node.Annotations[key] != value {
			return false
		}
	}
	return true
}

// withSettings returns a copy of a Node for which hasSettings is true.
func withSettings(node *corev1.Node, settings map[string]string) *corev1.Node {
	node = node.DeepCopy()
	for key, value := range settings {
		delete(node.Annotations, key)
		if value != "" {
			metav1.SetMetaDataAnnotation(&node.ObjectMeta, key, value)
		}
	}
	return node
}

// newWarner returns a function that records why a node has no subnet. It repeats no Event, because every change of any Node
// causes a plan.
func newWarner(v fsm.View, p *controllers.Plan) func(node *corev1.Node, message string) {
	type warning struct {
		node    types.UID
		message string
	}
	recorded := sync.OnceValue(func() map[warning]bool {
		recorded := map[warning]bool{}
		for o := range v.List("events", metav1.NamespaceDefault) {
			if e := o.Value.(*corev1.Event); e.Reason == exhausted {
				recorded[warning{e.InvolvedObject.UID, e.Message}] = true
			}
		}
		return recorded
	})
	return func(node *corev1.Node, message string) {
		if !recorded()[warning{node.UID, message}] {
			p.Record(resource, node, corev1.EventTypeWarning, exhausted, message)
		}
	}
}
