package gateway

import (
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// These are the limits in the CRD schemas. A controller's writes are not validated, so it has to enforce them itself. An
// invalid status would block the writes of other controllers.
const (
	maxParents   = 32
	maxAncestors = 16
)

// statusWriter plans the statuses that differ from the stored ones.
type statusWriter struct {
	plan   *controllers.Plan
	kinds  *kinds.Registry
	lookup *lookup
	now    metav1.Time
}

func (w statusWriter) writeAll(o gateway.Objects, res *gateway.Result) {
	for _, class := range o.Classes {
		if class.Spec.ControllerName == gateway.ControllerName {
			w.class(class)
		}
	}
	for _, g := range o.Gateways {
		if status, ours := res.Gateways[nameOf(g)]; ours {
			w.gateway(g, status)
		}
	}
	route := func(resource string, r fsm.Value, old *v1.RouteStatus) {
		own := res.Routes[gateway.Key{Resource: resource, Namespace: r.GetNamespace(), Name: r.GetName()}]
		w.write(resource, r, old, &v1.RouteStatus{Parents: w.parents(old.Parents, own, maxParents)})
	}
	for _, r := range o.HTTPRoutes {
		route(gateway.HTTPRoutes, r, &r.Status.RouteStatus)
	}
	for _, r := range o.GRPCRoutes {
		route(gateway.GRPCRoutes, r, &r.Status.RouteStatus)
	}
	for _, r := range o.TLSRoutes {
		route(gateway.TLSRoutes, r, &r.Status.RouteStatus)
	}
	for _, p := range o.Policies {
		w.policy(p, res.Policies[nameOf(p)])
	}
}

func (w statusWriter) class(class *v1.GatewayClass) {
	var bundle map[string]string
	if d := get[fsm.Value](w.lookup, fsm.Key{Resource: kinds.Definitions, Name: kinds.PublicName(gateway.HTTPRoutes)}); d != nil {
		bundle = d.GetAnnotations()
	}
	status := gateway.ClassStatus(class, bundle)
	status.Conditions = w.conditions(class.Status.Conditions, status.Conditions)
	w.write(gateway.Classes, class, &class.Status, &status)
}

func (w statusWriter) gateway(g *v1.Gateway, status v1.GatewayStatus) {
	status.Conditions = w.conditions(g.Status.Conditions, status.Conditions)
	for i := range status.Listeners {
		l := &status.Listeners[i]
		if secret := localSecret(g, g.Spec.Listeners[i]); secret != "" {
			w.lookup.read[acmestate.RecordKey(g.Namespace, secret)] = true
			if c, ok := acmestate.Condition(w.lookup.view, g.Namespace, secret); ok {
				c.ObservedGeneration = g.Generation
				l.Conditions = append(l.Conditions, c)
			}
		}
		var old []metav1.Condition
		if j := slices.IndexFunc(g.Status.Listeners, func(s v1.ListenerStatus) bool { return s.Name == l.Name }); j >= 0 {
			old = g.Status.Listeners[j].Conditions
		}
		l.Conditions = w.conditions(old, l.Conditions)
	}
	w.write(gateway.Gateways, g, &g.Status, &status)
}

// localSecret returns the name of a listener's first certificate, if that is in the Gateway's namespace.
func localSecret(g *v1.Gateway, l v1.Listener) string {
	if l.TLS == nil || len(l.TLS.CertificateRefs) == 0 {
		return ""
	}
	if ref := l.TLS.CertificateRefs[0]; ref.Namespace == nil || string(*ref.Namespace) == g.Namespace {
		return string(ref.Name)
	}
	return ""
}

func (w statusWriter) policy(p *v1.BackendTLSPolicy, own []v1.PolicyAncestorStatus) {
	asParents := func(ancestors []v1.PolicyAncestorStatus) (out []v1.RouteParentStatus) {
		for _, a := range ancestors {
			out = append(out, v1.RouteParentStatus{ParentRef: a.AncestorRef, ControllerName: a.ControllerName, Conditions: a.Conditions})
		}
		return out
	}
	all := []v1.PolicyAncestorStatus{}
	for _, s := range w.parents(asParents(p.Status.Ancestors), asParents(own), maxAncestors) {
		all = append(all, v1.PolicyAncestorStatus{AncestorRef: s.ParentRef, ControllerName: s.ControllerName, Conditions: s.Conditions})
	}
	w.write(gateway.Policies, p, &p.Status, &v1.PolicyStatus{Ancestors: all})
}

// parents replaces Holt's entries in a list of parent statuses. It preserves the order, so that two controllers do not
// keep reordering the list.
func (w statusWriter) parents(old, own []v1.RouteParentStatus, limit int) []v1.RouteParentStatus {
	out := []v1.RouteParentStatus{}
	own = slices.Clone(own)
	for _, entry := range old {
		if entry.ControllerName == gateway.ControllerName {
			i := slices.IndexFunc(own, func(s v1.RouteParentStatus) bool { return reflect.DeepEqual(s.ParentRef, entry.ParentRef) })
			if i < 0 {
				continue
			}
			entry.Conditions = w.conditions(entry.Conditions, own[i].Conditions)
			own = slices.Delete(own, i, i+1)
		}
		out = append(out, entry)
	}
	for _, entry := range own {
		if len(out) < limit {
			entry.Conditions = w.conditions(nil, entry.Conditions)
			out = append(out, entry)
		}
	}
	return out
}

// conditions replaces Holt's conditions, and keeps those whose type has the domain of another program.
func (w statusWriter) conditions(old, own []metav1.Condition) []metav1.Condition {
	out := slices.DeleteFunc(slices.Clone(old), func(c metav1.Condition) bool {
		domain, _, qualified := strings.Cut(c.Type, "/")
		managedByHolt := !qualified || domain == "holt.dev"
		return managedByHolt && meta.FindStatusCondition(own, c.Type) == nil
	})
	for _, c := range own {
		c.LastTransitionTime = w.now
		meta.SetStatusCondition(&out, c)
	}
	return out
}

// write plans a status update if the status has changed. Another version of the CRD may prune fields or add defaults, so
// write compares what would actually be stored.
func (w statusWriter) write(resource string, obj fsm.Value, old, status any) {
	if equality.Semantic.DeepEqual(old, status) {
		return
	}
	k := w.kinds.ByStore(resource)
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
	// Nothing is written if the CRD has no status subresource. The conversion does not fail for the Gateway API's own
	// types.
	if _, ok := k.Subresources["status"]; !ok || err != nil {
		return
	}
	stored := get[*kinds.CustomObject](w.lookup, keyOf(resource, nameOf(obj)))
	next := stored.DeepCopyObject().(*kinds.CustomObject)
	next.Edit()["status"] = content
	k.Default(next)
	if !next.SameContent(stored) {
		w.plan.UpdateStatus(resource, next)
	}
}
