package diagnosis

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/observed"
)

// failingCall explains a Warning Event about the lookups, connections or API requests of a pod.
type failingCall struct {
	// symptom is followed by the span of time in which it was seen.
	symptom string
	next    string
	command string
	// editsOf are the resources whose edits in the pod's namespace may be the cause.
	editsOf []string
	// policyType is set if NetworkPolicies of that type are the cause.
	policyType networkingv1.PolicyType
	// advisory is set if healthy programs do this too, or if the failure may be intended.
	advisory bool
	// ofOtherObject is set if another object has the problem, so that this only helps to explain why the pod fails.
	ofOtherObject bool
	// inbound is set if the calls are made to the pod instead of by it.
	inbound bool
}

const nextEgressRule = "if the pod needs that connection, add an egress rule for it"

// failingCalls has the explanations by the Event's reason.
var failingCalls = map[string]failingCall{
	problem.EventForbidden: {
		symptom: "the API has been denying its requests",
		next: "if the program needs that permission, grant it; check the apiGroups, resources, verbs and resourceNames of its Role, " +
			"and the name and namespace in the binding's subjects",
		editsOf: []string{"roles.rbac.authorization.k8s.io", "rolebindings.rbac.authorization.k8s.io"},
	},
	problem.EventUnauthorized: {
		symptom: "the API has been rejecting its token",
		next: "if its ServiceAccount was deleted, create that again and restart the pod; otherwise fix the token's audience, " +
			"or make the program read the token file again when it changes",
	},
	problem.EventUnknownResource: {
		symptom:  "it has been asking for a resource that does not exist",
		next:     "if the program needs that resource, install its CRD in that version, or upgrade the program to an API version that still exists",
		advisory: true,
	},
	problem.EventMisdirected: {
		symptom: "its connections have been refused",
		next:    "make the program connect to a Service's name and port instead of a fixed address or the container's port, or fix the Service's port and protocol",
		command: "kubectl get services",
		editsOf: []string{services},
	},
	problem.EventLookupFailed: {
		symptom: "its DNS lookups have been failing",
		next: "fix the name in the program's settings, or create or fix the Service; write NAME.NAMESPACE for a Service in another namespace, " +
			"and for POD.SERVICE, the StatefulSet's serviceName must be that headless Service",
		command: "kubectl get services",
		editsOf: []string{services},
	},
	problem.EventServiceUnavailable: {
		symptom:       "its connections have been failing",
		next:          "fix that Service first; holt why shows its problem",
		ofOtherObject: true,
	},
	problem.EventEgressBlocked: {
		symptom:    "NetworkPolicies have been dropping its connections",
		next:       nextEgressRule + "; for a Service, the rule must allow its endpoints and their port instead of its cluster IP",
		policyType: networkingv1.PolicyTypeEgress,
	},
	problem.EventOutsideBlocked: {
		symptom:    "NetworkPolicies have been dropping its connections to the outside",
		next:       nextEgressRule + ", with an ipBlock",
		policyType: networkingv1.PolicyTypeEgress,
		advisory:   true,
	},
	problem.EventIngressBlocked: {
		symptom:    "NetworkPolicies have been dropping connections to it",
		next:       "if that client should get through, add an ingress rule for it",
		policyType: networkingv1.PolicyTypeIngress,
		advisory:   true,
		inbound:    true,
	},
}

// callsOf reports the calls of a pod that keep failing, whatever the pod's state.
func (v visit) callsOf(pod *corev1.Pod) {
	for _, w := range v.Observed.Warnings(pod.Namespace, pod.UID, v.Now) {
		call, isCall := failingCalls[w.Reason]
		if isCall && !call.inbound && v.may("events", pod.Namespace, "") {
			v.addFinding(v.findingOfCall(pod, w, call))
		}
	}
}

func (v visit) findingOfCall(pod *corev1.Pod, w observed.Warning, call failingCall) holtapi.Finding {
	f := holtapi.Finding{
		Severity: holtapi.SeverityWarning,
		Cause:    fmt.Sprintf("%s in the last %s: %s", call.symptom, duration.HumanDuration(v.Now.Sub(w.First)), w.Message),
		Next:     call.next,
		Command:  v.kubectl("describe"),
		Advisory: call.advisory,
		Suspect:  true,
		OfReach:  call.ofOtherObject,
		EditsOf:  call.editsOf,
		Since:    w.First,
	}
	if call.command != "" {
		f.Command = holtapi.InNamespace(call.command, pod.Namespace)
	}
	if call.policyType != "" {
		f.EditsOf = []string{policies}
		v.namePolicies(&f, v.isolating(pod, call.policyType))
	}
	// A warning lasts for minutes after its last Event, so an edit since then may well have fixed it.
	if v.lastEditOf(pod.Namespace, f.EditsOf...).After(w.Last.Add(eventSlack)) {
		f.Cause += "; that was before the latest change"
		f.Next = "wait to see whether that change has fixed it; if this persists, " + f.Next
		f.ResolvesItself = true
	}
	return f
}

func (v visit) namePolicies(f *holtapi.Finding, names []string) {
	if len(names) > 0 {
		f.Cause += "; see networkpolicy/" + strings.Join(names, ", networkpolicy/")
		f.Command = v.policy(names[0]).kubectl("describe")
	}
}
