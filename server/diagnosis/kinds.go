package diagnosis

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/kinds"
)

// The resources in the store, besides those of sites.
const (
	pods           = "pods"
	deployments    = "deployments.apps"
	statefulSets   = "statefulsets.apps"
	daemonSets     = "daemonsets.apps"
	replicaSets    = "replicasets.apps"
	replications   = "replicationcontrollers"
	jobs           = "jobs.batch"
	cronJobs       = "cronjobs.batch"
	services       = "services"
	claims         = "persistentvolumeclaims"
	volumes        = "persistentvolumes"
	nodes          = "nodes"
	endpointSlices = "endpointslices.discovery.k8s.io"
	policies       = "networkpolicies.networking.k8s.io"
)

// Kind is a kind that can be examined.
type Kind struct {
	// Name is the singular in lower case, and Short is kubectl's abbreviation.
	Name, Short string
	// Resource is the name in the store.
	Resource string
}

// Kinds lists all kinds that can be examined.
var Kinds = []Kind{
	{"pod", "po", pods}, {"deployment", "deploy", deployments}, {"statefulset", "sts", statefulSets}, {"daemonset", "ds", daemonSets},
	{"replicaset", "rs", replicaSets}, {"replicationcontroller", "rc", replications}, {"job", "", jobs}, {"cronjob", "cj", cronJobs},
	{"service", "svc", services}, {"persistentvolumeclaim", "pvc", claims}, {"ingress", "ing", ingress.Resource},
	{"gateway", "gtw", gateway.Gateways}, {"httproute", "", gateway.HTTPRoutes}, {"grpcroute", "", gateway.GRPCRoutes},
	{"tlsroute", "", gateway.TLSRoutes}, {"node", "no", nodes}, {"persistentvolume", "pv", volumes},
}

// KindNamed takes the spellings that kubectl takes and prints.
func KindNamed(word string) (Kind, bool) {
	word, group, qualified := strings.Cut(strings.ToLower(word), ".")
	for _, k := range Kinds {
		if r := GroupResource(k.Resource); word != "" && slices.Contains([]string{k.Name, k.Short, r.Resource}, word) && (!qualified || group == r.Group) {
			return k, true
		}
	}
	return Kind{}, false
}

// Namespaced reports whether the kind's objects are in namespaces.
func (k Kind) Namespaced() bool { return k.Resource != nodes && k.Resource != volumes }

// GroupResource returns the API's name of a resource in the store.
func GroupResource(resource string) schema.GroupResource {
	return schema.ParseGroupResource(strings.TrimPrefix(resource, kinds.CustomObjects))
}

// Label returns kind/name, as in a chain.
func Label(key fsm.Key) string { return label(key.Resource, key.Name) }

// label returns kind/name.
func label(resource, name string) string {
	kind := strings.TrimSuffix(GroupResource(resource).Resource, "s")
	if stem, ok := strings.CutSuffix(kind, "ie"); ok {
		kind = stem + "y"
	} else if strings.HasSuffix(kind, "sse") {
		kind = strings.TrimSuffix(kind, "e")
	}
	if i := slices.IndexFunc(Kinds, func(k Kind) bool { return k.Resource == resource }); i >= 0 {
		kind = Kinds[i].Name
	}
	return kind + "/" + OneLine(name, MaxText)
}
