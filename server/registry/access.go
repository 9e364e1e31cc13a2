package registry

import (
	"context"
	"maps"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/kinds"
)

// Endpoints lists the methods and endpoints of a repository, such as "GET manifests". Each of them is authorized by admit.
func Endpoints() []string { return slices.Sorted(maps.Keys(routes)) }

// admit authorizes the call against a view that has every committed write, and looks up its namespace.
func (g *Registry) admit(ctx context.Context, c *call) error {
	if err := g.Replica.Linearize(ctx); err != nil {
		return err
	}
	c.view = g.Replica.Store.View()
	namespace := c.ref.Namespace
	if err := g.authorize(ctx, c); err != nil {
		return err
	}
	ns, found := c.view.Get(fsm.Key{Resource: "namespaces", Name: namespace})
	switch {
	case !found:
		return newError(http.StatusNotFound, "NAME_UNKNOWN", "namespace %s does not exist; run: kubectl create namespace %[1]s", namespace)
	case c.verb == "create" && ns.Value.GetDeletionTimestamp() != nil:
		return newError(http.StatusForbidden, "DENIED", "namespace %s is being deleted: wait until it is gone, then create it again", namespace)
	}
	c.space = string(ns.Value.GetUID())
	return nil
}

// authorize lets a node pull the images of its own pods, and applies RBAC to all other users.
func (g *Registry) authorize(ctx context.Context, c *call) error {
	namespace := c.ref.Namespace
	if node, isNode := c.user.NodeName(); isNode {
		if c.verb == "get" && nodeNeeds(c.view, node, c.ref) {
			return nil
		}
		return newError(http.StatusForbidden, "DENIED", "node %s may only pull the images of its pods, and none of its pods in namespace %s uses %s",
			node, namespace, c.ref)
	}
	may := rights.Of(ctx, g.Authz, c.user)
	if !may(c.verb, fsm.Key{Resource: images.TagStore, Namespace: namespace}) {
		return newError(http.StatusForbidden, "DENIED", "user %q cannot %s %s in namespace %s: ask for the edit role in that namespace",
			c.user.Name, c.verb, images.TagStore, namespace)
	}
	return nil
}

// nodeNeeds reports whether the tag, manifest or blob belongs to an image of one of the node's pods.
// Mirror pods do not count, because a node can create them in any namespace.
func nodeNeeds(v fsm.View, node string, requested images.Reference) bool {
	seen := map[string]bool{}
	for o := range v.ByIndex("pods", kinds.ByNode, node) {
		pod := o.Value.(*corev1.Pod)
		if pod.Namespace != requested.Namespace || isMirror(pod) {
			continue
		}
		for _, image := range imagesOf(&pod.Spec) {
			podImage, ok := images.Parse(image)
			if podImage.Digest != "" {
				podImage.Tag = ""
			}
			if !ok || podImage.Repository() != requested.Repository() {
				continue
			}
			if podImage == requested || contains(v, podImage, requested.Digest, seen) {
				return true
			}
		}
	}
	return false
}

// isMirror reports whether a node can have created the pod. A pod that was stored up to v0.3.0 may have lost the annotation,
// but no node can change its pod's owner or give the pod a service account.
func isMirror(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	createdByNode := owner != nil && owner.Kind == "Node" && pod.Spec.ServiceAccountName == ""
	return createdByNode || metav1.HasAnnotation(pod.ObjectMeta, corev1.MirrorPodAnnotationKey)
}

func imagesOf(spec *corev1.PodSpec) (names []string) {
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		names = append(names, c.Image)
	}
	for _, c := range spec.EphemeralContainers {
		names = append(names, c.Image)
	}
	for _, v := range spec.Volumes {
		if v.Image != nil {
			names = append(names, v.Image.Reference)
		}
	}
	return names
}

// contains reports whether the image or one of its members has the blob. It skips the manifests in seen, and adds to them.
func contains(v fsm.View, image images.Reference, digest string, seen map[string]bool) bool {
	m := Resolve(v, image)
	if m == nil || seen[m.Name] {
		return false
	}
	seen[m.Name] = true
	return slices.ContainsFunc(m.Spec.Blobs, func(b images.Blob) bool { return b.Digest == digest }) ||
		slices.ContainsFunc(m.Spec.Manifests, func(member string) bool { return contains(v, at(image, member), digest, seen) })
}
