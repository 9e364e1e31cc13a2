package diagnosis

import (
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/kinds"
)

// The resources in the store, besides those of sites.
const (
	pods           = "pods"
	deployments    = "deployments.apps"
	statefulSets   = "statefulsets.apps"
	daemonSets     = "daemonsets.apps"
	replicaSets    = "replicasets.apps"
	cronJobs       = "cronjobs.batch"
	jobs           = "jobs.batch"
	services       = "services"
	claims         = "persistentvolumeclaims"
	nodes          = "nodes"
	endpointSlices = "endpointslices.discovery.k8s.io"
	policies       = "networkpolicies.networking.k8s.io"
)

// Label returns kind/name, as in a chain.
func Label(key fsm.Key) string { return label(key.Resource, key.Name) }

// label returns kind/name.
func label(resource, name string) string {
	kind := strings.TrimSuffix(holtapi.GroupResource(resource).Resource, "s")
	if stem, ok := strings.CutSuffix(kind, "ie"); ok {
		kind = stem + "y"
	} else if strings.HasSuffix(kind, "sse") {
		kind = strings.TrimSuffix(kind, "e")
	}
	if i := slices.IndexFunc(holtapi.DiagnosedKinds, func(k holtapi.DiagnosedKind) bool { return k.Resource == resource }); i >= 0 {
		kind = holtapi.DiagnosedKinds[i].Name
	} else if strings.HasPrefix(resource, kinds.CustomObjects) { // several operators may have a kind with the same name
		kind = kinds.PublicName(resource)
	}
	return kind + "/" + plaintext.ShortLine(name, holtapi.MaxDiagnosisText)
}

// IsKnownKind reports whether the resource is one of holtapi.DiagnosedKinds.
func IsKnownKind(resource string) bool {
	return slices.ContainsFunc(holtapi.DiagnosedKinds, func(k holtapi.DiagnosedKind) bool { return k.Resource == resource })
}
