package auth

import (
	"slices"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
)

var readVerbs = []string{"get", "list", "watch"}

// node is the node authorizer, which decides what the agent of the named node may do. The reason applies only if the
// request is denied.
func (z *Authorizer) node(node string, a Attributes) (allowed bool, reason string) {
	if followsNetwork(a) || readsTrashSetting(a) {
		return true, ""
	}
	switch a.Group + "/" + a.Resource {
	case "/nodes":
		return ownNode(node, a)
	case "/pods":
		return z.ownPod(node, a)
	case "/services", "/namespaces", "discovery.k8s.io/endpointslices", "node.k8s.io/runtimeclasses",
		"certificates.k8s.io/clustertrustbundles", "networking.k8s.io/servicecidrs", "storage.k8s.io/csidrivers":
		return slices.Contains(readVerbs, a.Verb) && a.Subresource == "", "a node may only read " + a.Resource
	case "/events", "events.k8s.io/events":
		return slices.Contains([]string{"create", "update", "patch"}, a.Verb) && a.Subresource == "", "a node may only write events"
	case "/configmaps", "/secrets":
		return a.Verb == "get" && a.Subresource == "" && z.podRefersTo(node, a),
			"no pod on node '" + node + "' refers to the object"
	case "/persistentvolumeclaims":
		reading := a.Verb == "get" && a.Subresource == ""
		updatingStatus := isUpdateOrPatch(a) && a.Subresource == "status"
		return (reading || updatingStatus) && z.podUsesClaim(node, a.Namespace, a.Name),
			"no pod on node '" + node + "' uses the claim"
	case "/persistentvolumes":
		return z.ownVolume(node, a)
	case copies.Resource.Group + "/" + copies.Resource.Resource:
		return z.ownRecord(node, a),
			"a node may only read and update the VolumeCopies that have a copy on that node, and must select them by " + copies.NodeField + "=" + node
	case "storage.k8s.io/volumeattachments":
		return z.ownAttachment(node, a), "a node may only read its own VolumeAttachments, by name"
	case "storage.k8s.io/csinodes":
		return ownCSINode(node, a), "a node may only access the CSINode with its own name"
	case "resource.k8s.io/resourceclaims":
		return a.Verb == "get" && a.Subresource == "" && z.usesDevices(node, a), "no pod on node '" + node + "' uses the claim"
	case "resource.k8s.io/resourceslices":
		return z.ownSlice(node, a), "a node may only use its own ResourceSlices, and must select them by spec.nodeName=" + node
	case "/serviceaccounts":
		return (a.Verb == "create" && a.Subresource == "token" || a.Verb == "get" && a.Subresource == "") && z.runsAs(node, a),
			"no pod on node '" + node + "' runs as the service account"
	case "certificates.k8s.io/podcertificaterequests":
		return a.Subresource == "" && z.ownCertificateRequest(node, a), "a node may only create and read its own CertificateSigningRequests"
	case "authentication.k8s.io/tokenreviews", "authorization.k8s.io/subjectaccessreviews": // for scrapers of its metrics
		return a.Verb == "create" && a.Subresource == "", "a node may only create reviews, such as TokenReviews"
	case "coordination.k8s.io/leases":
		return ownLease(node, a), "a node may only use its own lease"
	}
	return false, "a node may not access " + a.Resource
}

func isUpdateOrPatch(a Attributes) bool { return a.Verb == "update" || a.Verb == "patch" }

// ownCertificateRequest lets a node create and read its PodCertificateRequests. Admission checks a new request's content.
func (z *Authorizer) ownCertificateRequest(node string, a Attributes) bool {
	switch a.Verb {
	case "get":
		o, found := z.view().Get(fsm.Key{Resource: a.Resource + "." + a.Group, Namespace: a.Namespace, Name: a.Name})
		return !found || string(o.Value.(*certificatesv1.PodCertificateRequest).Spec.NodeName) == node
	case "list", "watch":
		return selectsOnly(a.Fields, "spec.nodeName", node)
	}
	return a.Verb == "create"
}

// ownLease lets a node maintain the Lease with its own name. Admission checks the name of a new Lease.
func ownLease(node string, a Attributes) bool {
	if a.Namespace != corev1.NamespaceNodeLease || a.Subresource != "" {
		return false
	}
	if a.Verb == "create" {
		return true
	}
	return a.Name == node && slices.Contains([]string{"get", "update", "patch"}, a.Verb)
}

// ownNode lets a node read all Nodes, because it routes to their addresses, and write its own. Admission checks the name of
// a new Node.
func ownNode(node string, a Attributes) (bool, string) {
	own := a.Name == node
	switch a.Verb {
	case "get", "list", "watch":
		ownStatus := own && a.Subresource == "status"
		return a.Subresource == "" || ownStatus, "a node may only access its own Node"
	case "create":
		return a.Subresource == "", "a node may only access its own Node"
	case "update", "patch":
		return own && (a.Subresource == "" || a.Subresource == "status"), "node '" + node + "' cannot modify node '" + a.Name + "'"
	}
	return false, "a node may not delete nodes"
}

// ownPod lets a node read and delete the pods that are bound to it, and update their status. As in KEP-4601, a list or
// watch must select the node's own pods.
func (z *Authorizer) ownPod(node string, a Attributes) (bool, string) {
	if (a.Verb == "list" || a.Verb == "watch") && a.Subresource == "" {
		return selectsOnly(a.Fields, "spec.nodeName", node), "a node may only list pods with the field selector spec.nodeName=" + node
	}
	reading := a.Verb == "get" && (a.Subresource == "" || a.Subresource == "status")
	deleting := a.Verb == "delete" && a.Subresource == ""
	reportingStatus := isUpdateOrPatch(a) && a.Subresource == "status"
	if a.Verb == "create" && a.Subresource == "" {
		return true, "" // for the mirror pods of its static pods; admission rejects any other pod
	}
	if !reading && !deleting && !reportingStatus {
		return false, "a node may only update the status of pods and delete pods that have terminated"
	}
	o, ok := z.view().Get(fsm.Key{Resource: "pods", Namespace: a.Namespace, Name: a.Name})
	if !ok {
		return true, "" // let the API respond with 404
	}
	return o.Value.(*corev1.Pod).Spec.NodeName == node, "the pod is not bound to node '" + node + "'"
}

// runsAs reports whether a pod on the node runs as the service account.
func (z *Authorizer) runsAs(node string, a Attributes) bool {
	for o := range z.view().ByIndex("pods", "node", node) {
		if o.Namespace == a.Namespace && o.Value.(*corev1.Pod).Spec.ServiceAccountName == a.Name {
			return true
		}
	}
	return false
}

// podRefersTo reports whether a pod on the node refers to the ConfigMap or Secret.
func (z *Authorizer) podRefersTo(node string, a Attributes) bool {
	for o := range z.view().ByIndex("pods", "node", node) {
		if o.Namespace == a.Namespace && slices.Contains(podrules.References(o.Value.(*corev1.Pod), a.Resource), a.Name) {
			return true
		}
	}
	return a.Resource == "secrets" && z.mountsWith(node, corev1.SecretReference{Namespace: a.Namespace, Name: a.Name})
}

// selectsOnly reports whether a field selector matches only objects whose field has the wanted value.
func selectsOnly(selector, field, wanted string) bool {
	s, err := fields.ParseSelector(selector)
	if err != nil {
		return false
	}
	value, exact := s.RequiresExactMatch(field)
	return exact && value == wanted
}
