package admission

import (
	"context"
	"errors"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// nodeLabels are the labels in Kubernetes' own domains that a node may set on itself. Prefixes end with a slash.
var nodeLabels = []string{
	corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable, corev1.LabelInstanceTypeStable,
	corev1.LabelTopologyRegion, corev1.LabelTopologyZone, corev1.LabelFailureDomainBetaRegion, corev1.LabelFailureDomainBetaZone,
	"kubelet.kubernetes.io/", "node.kubernetes.io/",
}

// NodeRestriction returns the step that limits an agent to its own objects, using what the authorizer cannot see in the
// URL. An agent may write its own Node (but not its taints or schedulability), the status of its pods, and its own Lease,
// CSINode and ResourceSlices. The only owner that it may set is its own Node, and never on a Node (CVE-2025-5187: a node
// that is deleted through its owner can register again with labels of its choice). The step corresponds to Kubernetes'
// admission plugin of the same name.
func NodeRestriction() Step {
	return func(_ context.Context, a *Attributes) error {
		node, ok := a.User.NodeName()
		if !ok {
			return nil
		}
		if reason := restricted(node, a); reason != "" {
			return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, errors.New("node '"+node+"' "+reason))
		}
		return nil
	}
}

// restricted returns the reason why the node may not make the write, or "" if it may. So do the other functions whose names
// begin with "restricted".
func restricted(node string, a *Attributes) string {
	resource := a.Kind.GroupResource().String()
	switch { // these may have an owner
	case resource == "pods" && a.Operation == Create && a.Subresource == "":
		return restrictedMirror(node, a)
	case resource == "csinodes.storage.k8s.io":
		return restrictedInventory(node, name(a), a)
	case resource == "resourceslices.resource.k8s.io":
		return restrictedInventory(node, nodeOfSlice(a), a)
	}
	if a.Object != nil && !equality.Semantic.DeepEqual(a.Object.GetOwnerReferences(), owners(a.Old)) {
		return "may not set owner references"
	}
	switch resource {
	case "nodes":
		return restrictedNode(node, a)
	case "pods":
		return restrictedPod(node, a)
	case "leases.coordination.k8s.io":
		if a.Namespace != corev1.NamespaceNodeLease || name(a) != node {
			return "may only use its own lease"
		}
	case "serviceaccounts":
		return restrictedToken(node, a)
	case "persistentvolumes":
		return restrictedVolume(node, a)
	case copies.Store:
		return restrictedRecord(node, a)
	case "persistentvolumeclaims":
		return restrictedClaim(a)
	case "podcertificaterequests.certificates.k8s.io":
		return restrictedCertificateRequest(node, a)
	case "events", "events.events.k8s.io":
	default:
		return "may not write " + a.Kind.Resource
	}
	return ""
}

func owners(old fsm.Value) []metav1.OwnerReference {
	if old == nil {
		return nil
	}
	return old.GetOwnerReferences()
}

// name returns the name of the attempt's object. When an object is created, only the body has the name.
func name(a *Attributes) string {
	if a.Object != nil {
		return a.Object.GetName()
	}
	return a.Name
}

func restrictedNode(node string, a *Attributes) string {
	switch {
	case name(a) != node:
		return "is not allowed to modify node '" + name(a) + "'"
	case a.Operation == Delete:
		return "may not delete nodes"
	}
	next, ok := a.Object.(*corev1.Node)
	if !ok {
		return "may only change itself and its status"
	}
	old, _ := a.Old.(*corev1.Node)
	if old == nil {
		old = &corev1.Node{}
	}
	if !equality.Semantic.DeepEqual(next.Spec, old.Spec) {
		return "may not set any field in its spec, including taints and unschedulable"
	}
	for _, key := range changedLabels(old.Labels, next.Labels) {
		if !nodeMayLabel(key) {
			return "may not set the label " + key
		}
	}
	return ""
}

func changedLabels(old, next map[string]string) []string {
	var keys []string
	for key, value := range next {
		if was, ok := old[key]; !ok || was != value {
			keys = append(keys, key)
		}
	}
	for key := range maps.Keys(old) {
		if _, ok := next[key]; !ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// nodeMayLabel reports whether a node may set, change or remove the label on itself. It may if the label is in nodeLabels,
// or outside the domains of Kubernetes and Holt.
func nodeMayLabel(key string) bool {
	domain, _, prefixed := strings.Cut(key, "/")
	if !prefixed {
		return true
	}
	for _, allowed := range nodeLabels {
		inAllowedDomain := strings.HasSuffix("."+domain+"/", "."+allowed) // also matches subdomains
		if key == allowed || inAllowedDomain {
			return true
		}
	}
	for _, reserved := range []string{"kubernetes.io", "k8s.io", "holt.dev"} {
		if domain == reserved || strings.HasSuffix(domain, "."+reserved) {
			return false
		}
	}
	return true
}

func restrictedPod(node string, a *Attributes) string {
	updatesStatus := a.Operation == Update && a.Subresource == "status"
	deletes := a.Operation == Delete && a.Subresource == ""
	if !updatesStatus && !deletes {
		return "may only update the status of pods and delete pods that have terminated"
	}
	old, ok := a.Old.(*corev1.Pod)
	if !ok || old.Spec.NodeName != node {
		return "may only modify pods that are bound to it"
	}
	switch next, ok := a.Object.(*corev1.Pod); {
	case !ok:
	case !maps.Equal(next.Labels, old.Labels):
		return "may not change the labels of pods"
	case !equality.Semantic.DeepEqual(next.Status.ResourceClaimStatuses, old.Status.ResourceClaimStatuses),
		!equality.Semantic.DeepEqual(next.Status.ExtendedResourceClaimStatus, old.Status.ExtendedResourceClaimStatus):
		return "may not change the resource claims in the status of pods"
	}
	return ""
}
