package diagnosis

import (
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/kinds"
)

// conditionAdvice is looked up by the reason of a failed condition. The messages of Holt's controller have the details.
var conditionAdvice = []advice{
	{"BackendNotFound", "create the Service, or fix its name and port in backendRefs"},
	{"RefNotPermitted", "create a ReferenceGrant in the namespace of the referenced object"},
	{"InvalidCertificateRef", "create the TLS Secret, fix certificateRefs, or turn ACME on"},
	{"NotAllowedByListeners", "allow the route's namespace and kind in the listener's allowedRoutes"},
	{"NoMatchingListenerHostname", "give the route a hostname that the listener's hostname covers"},
	{"NoMatchingParent", "fix sectionName and port in parentRefs"},
	{"PortUnavailable", "choose another port for the listener, or give the Gateway an address of its own"},
	{"", "change the object as the message says"},
}

// gatewayFields are the fields of Gateways and of all routes that an examination reads.
type gatewayFields struct {
	Spec struct {
		GatewayClassName string               `json:"gatewayClassName"`
		ParentRefs       []v1.ParentReference `json:"parentRefs"`
		Rules            []struct {
			BackendRefs []v1.BackendRef `json:"backendRefs"`
		} `json:"rules"`
	} `json:"spec"`
	Status struct {
		Conditions []metav1.Condition     `json:"conditions"`
		Listeners  []v1.ListenerStatus    `json:"listeners"`
		Parents    []v1.RouteParentStatus `json:"parents"`
	} `json:"status"`
}

func fieldsOf(o *kinds.CustomObject) (f gatewayFields, err error) {
	content := o.Content()
	err = runtime.DefaultUnstructuredConverter.FromUnstructured(map[string]any{"spec": content["spec"], "status": content["status"]}, &f)
	return f, err
}

// gatewayObject examines a Gateway or a route. If it cannot decode the object, the error becomes a finding.
func (v visit) gatewayObject(o *kinds.CustomObject) {
	v.checked("conditions")
	switch f, err := fieldsOf(o); {
	case err != nil:
		v.fail("is not valid for the Gateway API: "+err.Error(), "fix that field", v.kubectl("edit"))
	case v.key.Resource == gateway.Gateways:
		v.gateway(o, f)
	default:
		v.route(o, f)
	}
	v.state("is accepted")
	if slices.ContainsFunc(v.d.Findings, func(f holtapi.Finding) bool { return len(f.Chain) == 0 }) {
		v.state("is not served as specified")
	}
}

// conditions adds a finding for the first failed condition of a Gateway, a listener, or a route's parent. It reports whether
// a condition has failed.
func (v visit) conditions(o *kinds.CustomObject, part string, all []metav1.Condition) bool {
	for _, kind := range []string{"Accepted", "ResolvedRefs", "Programmed"} { // causes before their effects
		switch c := meta.FindStatusCondition(all, kind); {
		case c == nil:
		case c.Status != metav1.ConditionTrue:
			v.failedCondition(part, c)
			return true
		case c.ObservedGeneration != 0 && c.ObservedGeneration < o.GetGeneration():
			v.wait("its controller has not processed the latest change yet",
				"wait; if this persists, check that the controller for its class is running", "")
		}
	}
	if c := meta.FindStatusCondition(all, "PartiallyInvalid"); c != nil && c.Status == metav1.ConditionTrue {
		v.failedCondition(part, c)
	}
	return false
}

func (v visit) failedCondition(part string, c *metav1.Condition) {
	cause := holtapi.Joined(part, c.Reason, v.conditionMessage(c))
	f := holtapi.Finding{Severity: holtapi.SeverityError, Cause: cause, Next: adviceFor(conditionAdvice, c.Reason)}
	if strings.Contains(c.Reason, string(v1.ListenerReasonInvalidCertificateRef)) { // the same match as in conditionAdvice
		f.Problem = problem.ListenerCertificateMissing
	}
	v.addFinding(f)
}

func (v visit) gateway(o *kinds.CustomObject, f gatewayFields) {
	if c := meta.FindStatusCondition(f.Status.Conditions, "Accepted"); c == nil || c.Status == metav1.ConditionUnknown {
		v.fail("no controller has accepted it; its class is "+f.Spec.GatewayClassName,
			"set gatewayClassName to holt, or start the controller of that class", "kubectl get gatewayclasses")
		v.rateErrors(holtapi.LevelDown)
		return
	}
	failed := false
	for _, l := range f.Status.Listeners {
		failed = v.conditions(o, "listener "+string(l.Name), l.Conditions) || failed
	}
	if !failed {
		v.conditions(o, "", f.Status.Conditions)
	}
	if v.Survey {
		return
	}
	v.checked("routes")
	v.unchecked("DNS names, and the network path from clients to the Gateway")
	attached := false
	for _, resource := range []string{gateway.HTTPRoutes, gateway.GRPCRoutes, gateway.TLSRoutes} {
		namespace := ""
		if v.May != nil && !v.May("list", fsm.Key{Resource: resource}) {
			v.unchecked("%s in other namespaces, because you are not allowed to list them across the cluster",
				holtapi.GroupResource(resource).Resource)
			namespace = o.GetNamespace()
			if !v.may(resource, namespace, "") {
				continue
			}
		}
		for r := range v.View.List(resource, namespace) {
			route := r.Value.(*kinds.CustomObject)
			isThisGateway := func(ref v1.ParentReference) bool {
				parentNamespace := ptr.Deref(ref.Namespace, v1.Namespace(r.Namespace))
				return string(ref.Name) == o.GetName() && string(parentNamespace) == o.GetNamespace()
			}
			// A route that cannot be decoded is skipped, because its parents are unknown.
			if f, err := fieldsOf(route); err == nil && slices.ContainsFunc(f.Spec.ParentRefs, isThisGateway) {
				attached = true
				v.at(resource, r.Namespace, r.Name).examine(route)
			}
		}
	}
	if !attached && !failed && !slices.ContainsFunc(f.Status.Listeners, func(l v1.ListenerStatus) bool { return l.AttachedRoutes > 0 }) {
		v.warn("has no route", "create a route that lists the Gateway in parentRefs", "")
	}
}

func (v visit) route(o *kinds.CustomObject, f gatewayFields) {
	if len(f.Status.Parents) == 0 {
		v.fail("no controller has accepted it"+v.missingGateway(o, f),
			"set parentRefs to the name and namespace of a Gateway that exists and is accepted", "")
		v.rateErrors(holtapi.LevelDown)
		return
	}
	failed := false
	ofHolt := false
	for _, p := range f.Status.Parents {
		failed = v.conditions(o, "parent "+string(p.ParentRef.Name), p.Conditions) || failed
		ofHolt = ofHolt || p.ControllerName == gateway.ControllerName
		namespace := string(ptr.Deref(p.ParentRef.Namespace, v1.Namespace(o.GetNamespace())))
		parent := v.at(gateway.Gateways, namespace, string(p.ParentRef.Name))
		if len(v.chain) == 0 && !v.Survey {
			parent.parent()
		}
	}
	if len(f.Status.Parents) < len(f.Spec.ParentRefs) {
		v.warn("some of its parentRefs have not been accepted by any controller", "list only Gateways that exist and are accepted", v.kubectl("describe"))
	}
	if !slices.ContainsFunc(f.Status.Parents, isAccepted) {
		v.rateErrors(holtapi.LevelDown)
	}
	if failed {
		return
	}
	seen := map[routing.EndpointsKey]bool{}
	for _, rule := range f.Spec.Rules {
		for _, b := range rule.BackendRefs {
			if ptr.Deref(b.Kind, "Service") != "Service" || ptr.Deref(b.Group, "") != "" || ptr.Deref(b.Weight, 1) == 0 || b.Port == nil {
				continue
			}
			key := routing.EndpointsKey{Namespace: string(ptr.Deref(b.Namespace, v1.Namespace(o.GetNamespace()))), Service: string(b.Name),
				Port: strconv.Itoa(int(*b.Port))}
			if !seen[key] {
				seen[key] = true
				v.backend(key, ofHolt)
			}
		}
	}
}

// missingGateway returns a clause about the first of a route's Gateways that does not exist, or "".
func (v visit) missingGateway(route *kinds.CustomObject, f gatewayFields) string {
	for _, ref := range f.Spec.ParentRefs {
		namespace := string(ptr.Deref(ref.Namespace, v1.Namespace(route.GetNamespace())))
		key := fsm.Key{Resource: gateway.Gateways, Namespace: namespace, Name: string(ref.Name)}
		_, exists := v.View.Get(key)
		if !exists && ptr.Deref(ref.Kind, "Gateway") == "Gateway" && v.mayQuietly("get", key) {
			return ", because the namespace " + namespace + " has no Gateway " + key.Name
		}
	}
	return ""
}

// parent checks a route's Gateway, without its other routes. It reports nothing about a Gateway that it cannot decode.
func (v visit) parent() {
	if o, _ := read[*kinds.CustomObject](v); o != nil {
		if f, err := fieldsOf(o); err == nil && !v.conditions(o, "", f.Status.Conditions) {
			for _, l := range f.Status.Listeners {
				if !meta.IsStatusConditionTrue(l.Conditions, "Programmed") {
					v.warn("listener "+string(l.Name)+" is not serving", "check the Gateway",
						holtapi.InNamespace("holt why gateway/"+o.GetName(), o.GetNamespace()))
				}
			}
		}
	}
}

func isAccepted(parent v1.RouteParentStatus) bool {
	return !meta.IsStatusConditionFalse(parent.Conditions, string(v1.RouteConditionAccepted))
}
