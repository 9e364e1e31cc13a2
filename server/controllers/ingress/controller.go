package ingress

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	name = "ingress-controller"
	// maxEvents bounds the Events of one change of one Ingress.
	maxEvents = 20
)

// The controller's keys. Ingresses depend on each other and on the same nodes, so each key covers all Ingresses.
var (
	classKey    = fsm.Key{Resource: ingress.ClassResource, Name: ingress.Class}
	statusKey   = fsm.Key{Resource: ingress.Resource, Name: "status"}
	problemsKey = fsm.Key{Resource: ingress.Resource, Name: "problems"}
)

func always(keys ...fsm.Key) func(fsm.View, *fsm.Object) []fsm.Key {
	return func(fsm.View, *fsm.Object) []fsm.Key { return keys }
}

// HostClaims are the claims of other kinds for hosts on the nodes' addresses.
type HostClaims struct {
	// Resources names the resources that List reads.
	Resources []string
	List      func(fsm.View) []ingress.Claim
}

// problemsOf returns the problems of each Ingress: first what the nodes have rejected, then what the translation found.
func problemsOf(t *ingress.Translator, v fsm.View, others []HostClaims) map[*networkingv1.Ingress][]ingress.Problem {
	all := sitefeed.Ingresses(v)
	var claims []ingress.Claim
	for _, o := range others {
		if len(all) > 0 {
			claims = append(claims, o.List(v)...)
		}
	}
	r := t.Translate(all, sitefeed.Lookup(v), claims...)
	for key, refusals := range sitefeed.Refusals(v, func() *ingress.Result { return r }) {
		o, _ := v.Get(key) // exists, because the translation read it from the same view
		in := o.Value.(*networkingv1.Ingress)
		r.Problems[in] = append(refusals, r.Problems[in]...)
	}
	return r.Problems
}

// memory is the controller's state within a term.
type memory struct {
	translator ingress.Translator
	reported   map[types.UID][]ingress.Problem
	written    map[types.UID][]string // the addresses in each status
}

// New returns the controller.
func New(others ...HostClaims) controllers.Controller {
	m := &memory{}
	c := controllers.Controller{
		Name: name,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			ingress.Resource:      always(statusKey, problemsKey),
			ingress.ClassResource: always(classKey, statusKey, problemsKey),
			"namespaces":          always(classKey), // triggers a plan even in a cluster that has no classes
			"nodes": func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if len(feed.ReportOf(o.Value.(*corev1.Node)).External.Refused) > 0 {
					return []fsm.Key{statusKey, problemsKey}
				}
				return []fsm.Key{statusKey}
			},
			"services": func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if o.Value.GetAnnotations()[ingress.AllowAuthAnnotation] == "" {
					return nil
				}
				return []fsm.Key{problemsKey}
			},
			"configmaps": func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if o.Key != sitefeed.SettingsKey {
					return nil
				}
				return []fsm.Key{statusKey}
			},
		},
		Plan: func(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
			switch key {
			case classKey:
				return planClass(v)
			case statusKey:
				return m.planStatus(v)
			}
			return m.planProblems(v, others)
		},
	}
	for _, o := range others {
		for _, resource := range o.Resources {
			if c.Watches[resource] == nil {
				c.Watches[resource] = always(problemsKey)
			}
		}
	}
	return c
}

// NewRemoval returns the controller of a cluster without sites. It removes the addresses, and then the class.
func NewRemoval() controllers.Controller {
	return controllers.Controller{
		Name:    name,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{ingress.Resource: always(classKey), ingress.ClassResource: always(classKey)},
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) (p controllers.Plan) {
			for _, in := range sitefeed.Ingresses(v) {
				setAddresses(&p, in, nil)
			}
			for _, c := range sitefeed.IngressClasses(v) {
				if len(p.Changes) == 0 && c.Name == ingress.Class && c.Spec.Controller == ingress.Controller && c.DeletionTimestamp == nil {
					p.Delete(ingress.ClassResource, c.DeepCopy())
				}
			}
			return p
		},
	}
}

// planClass creates Holt's IngressClass if it is missing. The class becomes the default only if there is no sign of
// another ingress controller, which might be serving the Ingresses that have no class.
func planClass(v fsm.View) (p controllers.Plan) {
	if _, exists := v.Get(classKey); exists {
		return p
	}
	alone := len(sitefeed.IngressClasses(v)) == 0
	for o := range v.List(ingress.Resource, "") {
		alone = alone && ingress.ClassOf(o.Value.(*networkingv1.Ingress)) == ingress.Class
	}
	p.Create(ingress.ClassResource, NewClass(alone))
	return p
}

// NewClass returns the built-in IngressClass.
func NewClass(isDefault bool) *networkingv1.IngressClass {
	class := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: ingress.Class},
		Spec: networkingv1.IngressClassSpec{Controller: ingress.Controller}}
	if isDefault {
		class.Annotations = map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}
	}
	return class
}

// planStatus writes the addresses of the serving nodes into the status of Holt's Ingresses.
func (m *memory) planStatus(v fsm.View) (p controllers.Plan) {
	classes := sitefeed.IngressClasses(v)
	byPort := map[uint16][]string{}
	before := m.written
	m.written = map[types.UID][]string{}
	for o := range v.List(ingress.Resource, "") {
		in := o.Value.(*networkingv1.Ingress)
		if classes.Serves(in) {
			port := portOf(in)
			if _, known := byPort[port]; !known {
				byPort[port] = sitefeed.Addresses(v, port)
			}
			m.written[in.UID] = byPort[port]
			setAddresses(&p, in, byPort[port])
		} else if old := before[in.UID]; len(old) > 0 && hasAddresses(in, old) { // it has moved to another class
			setAddresses(&p, in, nil)
		}
	}
	return p
}

// portOf returns the port that a node needs to serve the Ingress.
func portOf(in *networkingv1.Ingress) uint16 {
	if len(in.Spec.TLS) > 0 {
		return ports.HTTPS
	}
	return ports.HTTP
}

func hasAddresses(in *networkingv1.Ingress, addresses []string) bool {
	return slices.EqualFunc(in.Status.LoadBalancer.Ingress, addresses, func(have networkingv1.IngressLoadBalancerIngress, ip string) bool {
		return have.IP == ip && have.Hostname == ""
	})
}

func setAddresses(p *controllers.Plan, in *networkingv1.Ingress, addresses []string) {
	if hasAddresses(in, addresses) {
		return
	}
	next := in.DeepCopy()
	next.Status.LoadBalancer.Ingress = nil
	for _, ip := range addresses {
		next.Status.LoadBalancer.Ingress = append(next.Status.LoadBalancer.Ingress, networkingv1.IngressLoadBalancerIngress{IP: ip})
	}
	p.UpdateStatus(ingress.Resource, next)
}

// planProblems records an Event for each problem that the previous plan did not report.
func (m *memory) planProblems(v fsm.View, others []HostClaims) (p controllers.Plan) {
	all := sitefeed.Ingresses(v)
	before := m.reported
	problems := problemsOf(&m.translator, v, others)
	m.reported = map[types.UID][]ingress.Problem{}
	for _, in := range all {
		for _, problem := range problems[in][:min(len(problems[in]), maxEvents)] {
			m.reported[in.UID] = append(m.reported[in.UID], problem)
			if !slices.Contains(before[in.UID], problem) {
				p.Record(ingress.Resource, in, corev1.EventTypeWarning, problem.Reason, problem.Message())
			}
		}
	}
	return p
}
