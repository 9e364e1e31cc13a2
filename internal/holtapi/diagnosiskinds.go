package holtapi

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// customPrefix begins the name of a custom resource in the store.
const customPrefix = "custom:"

// Autoscalers is the resource of HorizontalPodAutoscalers in the store.
const Autoscalers = "horizontalpodautoscalers.autoscaling"

// DiagnosedKind is a kind that can be examined.
type DiagnosedKind struct {
	// Name is the singular in lower case, and Short is kubectl's abbreviation.
	Name, Short string
	// Resource is the name in the store.
	Resource string
}

// DiagnosedKinds lists all kinds that can be examined, apart from the custom resources of operators.
var DiagnosedKinds = []DiagnosedKind{
	{"pod", "po", "pods"},
	{"deployment", "deploy", "deployments.apps"},
	{"statefulset", "sts", "statefulsets.apps"},
	{"daemonset", "ds", "daemonsets.apps"},
	{"replicaset", "rs", "replicasets.apps"},
	{"replicationcontroller", "rc", "replicationcontrollers"},
	{"job", "", "jobs.batch"},
	{"cronjob", "cj", "cronjobs.batch"},
	{"horizontalpodautoscaler", "hpa", Autoscalers},
	{"service", "svc", "services"},
	{"persistentvolumeclaim", "pvc", "persistentvolumeclaims"},
	{"ingress", "ing", ingress.Resource},
	{"gateway", "gtw", gateway.Gateways},
	{"httproute", "", gateway.HTTPRoutes},
	{"grpcroute", "", gateway.GRPCRoutes},
	{"tlsroute", "", gateway.TLSRoutes},
	{"node", "no", "nodes"},
	{"persistentvolume", "pv", "persistentvolumes"},
}

// DiagnosedKindNamed looks up a kind by any of the spellings that kubectl accepts or prints.
func DiagnosedKindNamed(word string) (DiagnosedKind, bool) {
	word, group, qualified := strings.Cut(strings.ToLower(word), ".")
	for _, k := range DiagnosedKinds {
		r := GroupResource(k.Resource)
		nameMatches := word != "" && slices.Contains([]string{k.Name, k.Short, r.Resource}, word)
		groupMatches := !qualified || group == r.Group
		if nameMatches && groupMatches {
			return k, true
		}
	}
	return DiagnosedKind{}, false
}

// Namespaced reports whether the kind's objects are in namespaces.
func (k DiagnosedKind) Namespaced() bool {
	return k.Resource != "nodes" && k.Resource != "persistentvolumes"
}

// GroupResource returns the API's name of a resource in the store.
func GroupResource(resource string) schema.GroupResource {
	return schema.ParseGroupResource(strings.TrimPrefix(resource, customPrefix))
}
