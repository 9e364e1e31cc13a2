package gateway

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/loadbalancer"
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
	// Ranges are those of the flags. With NoLoadBalancers no range counts.
	Ranges          []loadbalancer.Range
	NoLoadBalancers bool
	Reserved        portclaim.Reserved
	ConsolePort     uint16
}

// controller remembers what its last plan has read, so that other changes cause no plan.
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
		secrets: ifRead, configMaps: ifRead, namespaces: ifRead, kinds.Definitions: ifRead,
		ingress.Resource: ifShared, ingress.ClassResource: ifShared,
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

// nodeChanged tells a change that matters from a heartbeat. One form of a changed node differs from the node in the view.
// A new node matters only once it reports ports, which is a change.
func nodeChanged(v fsm.View, o *fsm.Object) bool {
	facts := func(o *fsm.Object) string {
		n := o.Value.(*corev1.Node)
		return fmt.Sprint(loadbalancer.Usable(n), n.Labels, n.Annotations[feed.ReportAnnotation], n.Spec.Unschedulable, n.Status.Addresses)
	}
	now, ok := v.Get(o.Key)
	return !ok || now != o && facts(now) != facts(o)
}

func (c *controller) plan(v fsm.View, _ fsm.Key, now time.Time) (p controllers.Plan) {
	look := newLookup(v)
	look.before = c.checked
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
		c.shared = c.shared || objects.ClassOf(g) != nil && placer.shares(g)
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
			keepService(&p, look, g, ports[g])
		} else if s := ownService(look, g); s != nil && s.DeletionTimestamp == nil {
			p.Delete(services, s.DeepCopy())
		}
	}
	w := statusWriter{plan: &p, kinds: c.Kinds, lookup: look, now: metav1.NewTime(now.Truncate(time.Second))}
	w.writeAll(objects, res)
	return p
}
