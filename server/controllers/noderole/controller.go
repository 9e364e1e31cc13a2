package noderole

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

const (
	prefix       = "node-role.kubernetes.io/"
	controlPlane = prefix + "control-plane"
	worker       = prefix + "worker"
)

// servers is the EndpointSlice that lists the addresses of the live servers.
var servers = fsm.Key{Resource: "endpointslices.discovery.k8s.io", Namespace: metav1.NamespaceDefault, Name: "kubernetes"}

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name:    "node-role-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"nodes": controllers.Self, servers.Resource: allNodes},
		Plan:    plan,
	}
}

func allNodes(v fsm.View, slice *fsm.Object) (keys []fsm.Key) {
	if slice.Key == servers {
		for o := range v.List("nodes", "") {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

func plan(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	node := stored.Value.(*corev1.Node)
	if !strings.HasPrefix(node.Status.NodeInfo.ContainerRuntimeVersion, "holt://") {
		return p
	}
	var missing []string
	if !hasRole(node) {
		missing = append(missing, worker)
	}
	if !metav1.HasLabel(node.ObjectMeta, controlPlane) && runsOnServer(v, node) {
		missing = append(missing, controlPlane)
	}
	if len(missing) > 0 {
		next := node.DeepCopy()
		for _, role := range missing {
			metav1.SetMetaDataLabel(&next.ObjectMeta, role, "")
		}
		p.Update("nodes", next)
	}
	return p
}

func hasRole(node *corev1.Node) bool {
	for label := range node.Labels {
		if strings.HasPrefix(label, prefix) {
			return true
		}
	}
	return false
}

// runsOnServer reports whether the node has the address of a live server.
func runsOnServer(v fsm.View, node *corev1.Node) bool {
	o, ok := v.Get(servers)
	return ok && slices.ContainsFunc(o.Value.(*discoveryv1.EndpointSlice).Endpoints, func(e discoveryv1.Endpoint) bool {
		return slices.ContainsFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool {
			return a.Type == corev1.NodeInternalIP && slices.Contains(e.Addresses, a.Address)
		})
	})
}
