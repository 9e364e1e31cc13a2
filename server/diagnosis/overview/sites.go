package overview

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

func checkLoadBalancers(r *Result, in Input) {
	for _, o := range in.covered(LoadBalancers(in.View)) {
		r.LoadBalancers.Add(r.examine(in, o))
	}
}

// LoadBalancers returns the Services that a report examines.
func LoadBalancers(v fsm.View) []*fsm.Object {
	return slices.DeleteFunc(slices.Collect(objects(v, "services")), func(o *fsm.Object) bool {
		return o.Value.(*corev1.Service).Spec.Type != corev1.ServiceTypeLoadBalancer
	})
}

func checkSites(r *Result, in Input) {
	for _, o := range in.covered(Sites(in.View)) {
		d := r.examined(in, o)
		r.Sites.Add(!slices.ContainsFunc(d.Findings, affectsServing))
	}
}

// affectsServing reports whether a finding keeps a site from counting as served. An Ingress without a good certificate is still
// served, if need be with a self-signed one.
func affectsServing(f holtapi.Finding) bool {
	return !f.Advisory && f.Topic != holtapi.TopicCertificate
}

// Sites returns the Ingresses, Gateways and routes that a report examines. It leaves out the Ingresses of other controllers.
func Sites(v fsm.View) (all []*fsm.Object) {
	classes := sitefeed.IngressClasses(v)
	for o := range objects(v, ingress.Resource) {
		site := o.Value.(*networkingv1.Ingress)
		hasClass := get[*networkingv1.IngressClass](v, ingress.ClassResource, "", ingress.ClassOf(site)) != nil
		unclaimed := !hasClass && len(site.Status.LoadBalancer.Ingress) == 0
		if classes.Serves(site) || unclaimed {
			all = append(all, o)
		}
	}
	for _, resource := range []string{gateway.Gateways, gateway.HTTPRoutes, gateway.GRPCRoutes, gateway.TLSRoutes} {
		all = slices.AppendSeq(all, objects(v, resource))
	}
	return all
}

// checkKeptHosts warns about private hosts that sites may reach only because they did before an upgrade.
func checkKeptHosts(r *Result, in Input) {
	record := sitefeed.Record(in.View)
	if record == nil {
		return
	}
	const object = "configmap/" + external.RecordName
	for _, t := range slices.SortedFunc(maps.Keys(record.Kept), external.Target.Compare) {
		reason := fmt.Sprintf("the %s %s in %s is allowed to use %s only because it did before the upgrade: "+
			"to keep access, list the address under %s in the ConfigMap %s; to revoke access, delete the host's line from this ConfigMap",
			t.Kind, t.Address(), t.Namespace, dualstack.Addrs(record.Kept[t]), feed.PrivateBackendsKey, feed.SettingsName)
		if record.Pending(t) {
			reason = fmt.Sprintf("the %s %s in %s may resolve to any private address until all nodes have looked it up: "+
				"start the nodes that are down, or delete the host's line from this ConfigMap", t.Kind, t.Address(), t.Namespace)
		}
		r.advise(external.RecordNamespace, object, reason, "kubectl edit "+object)
	}
}
