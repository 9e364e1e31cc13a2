package overview

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/loadbalancer"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/sites/sitefeed"
)

func checkLoadBalancers(r *Report, in Input) {
	for s := range list[*corev1.Service](in.View, "services") {
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer {
			continue
		}
		reason := ""
		if len(s.Status.LoadBalancer.Ingress) == 0 {
			reason = "waits for an address"
		}
		if c := meta.FindStatusCondition(s.Status.Conditions, loadbalancer.Condition); c != nil && c.Status == metav1.ConditionFalse {
			reason = joined(reason, c.Message)
		}
		if r.LoadBalancers.add(reason == ""); reason != "" {
			r.add(Error, s.Namespace, "service/"+s.Name, reason, "kubectl describe service/"+s.Name)
		}
	}
}

func checkSites(r *Report, in Input) {
	v := in.View
	note := func(kind string, obj metav1.Object, reason, command string) {
		if r.Sites.add(reason == ""); reason != "" {
			r.add(Error, obj.GetNamespace(), kind+"/"+obj.GetName(), reason, command+" "+kind+"/"+obj.GetName())
		}
	}
	classes, claims := sitefeed.IngressClasses(v), ingress.ClaimsOf(sitefeed.Ingresses(v))
	refusals := sitefeed.Refusals(v, func() *ingress.Result {
		return new(ingress.Translator).Translate(sitefeed.Ingresses(v), sitefeed.CAs(v))
	})
	for site := range list[*networkingv1.Ingress](v, ingress.Resource) {
		hasClass := get[*networkingv1.IngressClass](v, ingress.ClassResource, "", ingress.ClassOf(site)) != nil
		if refused := refusals[fsm.Key{Resource: ingress.Resource, Namespace: site.Namespace, Name: site.Name}]; len(refused) > 0 {
			note("ingress", site, refused[0].Message, "holt why")
		} else if classes.Serves(site) {
			note("ingress", site, ingressReason(v, site, claims), "holt why")
		} else if !hasClass && len(site.Status.LoadBalancer.Ingress) == 0 {
			note("ingress", site, "no class serves it", "holt why")
		}
	}
	for _, kind := range []string{"gateway", "httproute", "grpcroute", "tlsroute"} {
		for o := range list[*kinds.CustomObject](v, kinds.CustomObjects+kind+"s.gateway.networking.k8s.io") {
			note(kind, o, gatewayReason(o.Content()), "kubectl describe")
		}
	}
	for _, n := range sitefeed.Selected(v) {
		var reasons []string
		blocked := feed.ReportOf(n).Blocked
		for _, port := range slices.Sorted(maps.Keys(blocked)) {
			reasons = append(reasons, fmt.Sprintf("sites cannot use port %d: %s", port, blocked[port]))
		}
		if len(reasons) > 0 {
			r.add(Warning, "", "node/"+n.Name, strings.Join(reasons, "; "), "ss -ltnp   # on "+n.Name)
		}
	}
}

// checkKeptHosts names the private hosts that sites reach only because they did before an upgrade.
func checkKeptHosts(r *Report, in Input) {
	record := sitefeed.Record(in.View)
	if record == nil {
		return
	}
	const object = "configmap/" + external.RecordName
	for _, t := range slices.SortedFunc(maps.Keys(record.Kept), external.Target.Compare) {
		reason := fmt.Sprintf("the %s %s in %s keeps %s from before the upgrade: list it under %s in %s, or delete its line",
			t.Kind, t.Address(), t.Namespace, dualstack.Addrs(record.Kept[t]), feed.PrivateBackendsKey, feed.SettingsName)
		if record.Pending(t) {
			reason = fmt.Sprintf("the %s %s in %s may have any private address until all nodes have looked it up: "+
				"upgrade them, or delete its line", t.Kind, t.Address(), t.Namespace)
		}
		r.add(Warning, external.RecordNamespace, object, reason, "kubectl edit "+object)
	}
}

// ingressReason finds the common causes at the cost of a few lookups. holt why examines an Ingress fully.
func ingressReason(v fsm.View, site *networkingv1.Ingress, claims ingress.Claims) string {
	if len(site.Status.LoadBalancer.Ingress) == 0 {
		return "no node serves it"
	}
	for _, host := range ingress.Hosts(site) {
		if holder := claims.Conflict(site.Namespace, host); holder != nil {
			return fmt.Sprintf("the host %s belongs to the %s", host, holder)
		}
	}
	for key := range site.Annotations {
		if strings.HasSuffix(key, "/permanent-redirect") || strings.HasSuffix(key, "/temporal-redirect") {
			return "" // it needs no backend
		}
	}
	backends := []networkingv1.IngressBackend{ptr.Deref(site.Spec.DefaultBackend, networkingv1.IngressBackend{})}
	for _, rule := range site.Spec.Rules {
		for _, path := range ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
			backends = append(backends, path.Backend)
		}
	}
	for _, b := range backends {
		if b.Service == nil {
			continue
		}
		if reason := backendReason(v, site.Namespace, b.Service); reason != "" {
			return fmt.Sprintf("the Service %s %s", b.Service.Name, reason)
		}
	}
	return ""
}

func backendReason(v fsm.View, namespace string, b *networkingv1.IngressServiceBackend) string {
	switch s := get[*corev1.Service](v, "services", namespace, b.Name); {
	case s == nil:
		return "does not exist"
	case s.Spec.Type == corev1.ServiceTypeExternalName:
		return ""
	case !slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool {
		return p.Port == b.Port.Number || p.Name != "" && p.Name == b.Port.Name
	}):
		return "does not have the backend's port"
	}
	for o := range v.ByIndex("endpointslices.discovery.k8s.io", kinds.ByService, namespace+"/"+b.Name) {
		if slices.ContainsFunc(o.Value.(*discoveryv1.EndpointSlice).Endpoints, func(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, true) }) {
			return ""
		}
	}
	return "has no ready endpoint"
}

// gatewayReason returns the first failed condition of a Gateway, a listener, or a route's parent.
func gatewayReason(content map[string]any) string {
	type part struct {
		Name       string             `json:"name"`
		Conditions []metav1.Condition `json:"conditions"`
	}
	var status struct {
		Conditions []metav1.Condition `json:"conditions"`
		Listeners  []part             `json:"listeners"`
		Parents    []part             `json:"parents"`
	}
	stored, _ := content["status"].(map[string]any)
	if runtime.DefaultUnstructuredConverter.FromUnstructured(stored, &status) != nil || len(status.Conditions)+len(status.Parents) == 0 {
		return "no controller has accepted it"
	}
	for _, kind := range []string{"Accepted", "ResolvedRefs", "Programmed"} { // causes before their effects
		for _, p := range slices.Concat(status.Listeners, status.Parents, []part{{Conditions: status.Conditions}}) {
			if c := meta.FindStatusCondition(p.Conditions, kind); c != nil && c.Status != metav1.ConditionTrue {
				return joined(p.Name, c.Reason, c.Message)
			}
		}
	}
	return ""
}
