package gateway

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Config has the settings of the controller.
type Config struct {
	Kinds  *kinds.Registry
	Reader *Reader
	// Ranges are the load balancer ranges from the flags. If NoLoadBalancers is set, all ranges are ignored.
	Ranges          []loadbalancer.Range
	NoLoadBalancers bool
	Reserved        portclaim.Reserved
	ConsolePort     uint16
}

// controller remembers which objects its last plan read, so that changes to other objects do not trigger a plan.
type controller struct {
	Config
	read    map[fsm.Key]bool
	checked map[*corev1.Secret]error
	shared  bool // a Gateway is on the nodes' addresses
}

// New returns the controller.
func New(cfg Config) controllers.Controller {
	c := &controller{Config: cfg}
	ifRead := func(_ fsm.View, o *fsm.Object) []fsm.Key { return allIf(c.read[o.Key]) }
	ifShared := func(fsm.View, *fsm.Object) []fsm.Key { return allIf(c.shared) }
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{
		secrets:               ifRead,
		configMaps:            ifRead,
		namespaces:            ifRead,
		kinds.Definitions:     ifRead,
		ingress.Resource:      ifShared,
		ingress.ClassResource: ifShared,
		services: func(_ fsm.View, o *fsm.Object) []fsm.Key {
			return allIf(c.read[o.Key] || c.shared && len(loadbalancer.HeldPorts(o.Value.(*corev1.Service))) > 0)
		},
		"nodes": func(v fsm.View, o *fsm.Object) []fsm.Key { return allIf(c.shared && nodeChanged(v, o)) },
	}
	for _, resource := range resources() {
		watches[resource] = func(fsm.View, *fsm.Object) []fsm.Key { return allIf(true) }
	}
	return controllers.Controller{Name: "gateway-controller", Watches: watches, Plan: c.plan}
}

// allIf returns the controller's only key if dirty is true.
func allIf(dirty bool) []fsm.Key {
	if !dirty {
		return nil
	}
	return []fsm.Key{{Resource: gateway.Gateways}}
}

// nodeChanged distinguishes a relevant change to a node from a heartbeat. The watch passes in both the old and the new
// version, so after a relevant change at least one of them differs from the node in the view. A new node only matters
// once it reports its ports, which is such a change.
func nodeChanged(v fsm.View, o *fsm.Object) bool {
	facts := func(o *fsm.Object) string {
		n := o.Value.(*corev1.Node)
		return fmt.Sprint(loadbalancer.Usable(n), n.Labels, n.Annotations[feed.ReportAnnotation], n.Spec.Unschedulable, n.Status.Addresses)
	}
	current, ok := v.Get(o.Key)
	if !ok {
		return true
	}
	return current != o && facts(current) != facts(o)
}

func (c *controller) plan(v fsm.View, _ fsm.Key, now time.Time) (p controllers.Plan) {
	look := newLookup(v)
	look.lastChecked = c.checked
	look.checked = map[*corev1.Secret]error{}
	look.read[portclaim.RangesKey] = true
	look.read[portclaim.ConsoleKey] = true
	look.read[sitefeed.SettingsKey] = true
	c.read = look.read
	c.checked = look.checked
	c.shared = false

	objects := c.Reader.objects(v)
	placer := newPlacer(c.Config, look)
	in := gateway.Input{Objects: objects, Lookup: look, Place: placer.place}
	for _, g := range objects.Gateways {
		if objects.ClassOf(g) != nil && placer.shares(g) {
			c.shared = true
			break
		}
	}
	if c.shared {
		in.Ingresses = sitefeed.Ingresses(v)
	}
	res := gateway.Translate(in)

	ports := map[*v1.Gateway][]int32{}
	for g, l := range res.Ports() {
		ports[g] = append(ports[g], int32(l.Port))
	}
	for _, g := range objects.Gateways {
		if objects.ClassOf(g) != nil && !placer.shares(g) {
			ensureService(&p, look, g, ports[g])
		} else if s := ownService(look, g); s != nil && s.DeletionTimestamp == nil {
			p.Delete(services, s.DeepCopy())
		}
	}
	w := statusWriter{plan: &p, kinds: c.Kinds, lookup: look, now: metav1.NewTime(now.Truncate(time.Second))}
	w.writeAll(objects, res)
	return p
}
