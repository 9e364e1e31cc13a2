package pods

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// podCredentials finds a pod's pull secrets, and adds the pod's namespace for a pushed image. The pod's record keeps the
// namespace's UID, so that containers restart without a server. If the UID cannot be looked up, the pull is still tried, and
// the error is shown if it fails.
func podCredentials(parts *Parts, state *podState) func(context.Context, *corev1.Pod, string) credentials {
	secrets := pullSecrets(parts.Sources, state.log)
	return func(ctx context.Context, pod *corev1.Pod, ref string) credentials {
		out := secrets(ctx, pod, ref)
		pushed, ok := images.Parse(ref)
		if !ok {
			return out
		}
		if pushed.Namespace == pod.Namespace && state.rec.NamespaceUID == "" && parts.NamespaceUID != nil {
			var err error
			if state.rec.NamespaceUID, err = parts.NamespaceUID(ctx, pod.Namespace); err != nil {
				out.unread = append(out.unread, fmt.Errorf("namespace %q: %w", pod.Namespace, err))
			}
		}
		for i := range out.all {
			out.all[i].Namespace = image.Namespace{Name: pod.Namespace, UID: string(state.rec.NamespaceUID)}
		}
		return out
	}
}

// reuse falls back to the node's copy of a pushed image if no server answered the pull, and reports whether it did. It only
// does so for a container that has already run an image of this name, because the tag may have moved.
func (p *puller) reuse(c *corev1.Container, state *pullState, failure error) bool {
	if !errors.Is(failure, image.ErrNoServer) || !p.ran(c) {
		return false
	}
	img, ok := p.images.LookupFor(c.Image, state.auth.all[0])
	if ok {
		state.fresh = &img
		p.event(c.Name, corev1.EventTypeWarning, "Pulled", fmt.Sprintf("No server can provide image %q, so the container is restarting with the image cached on this node", c.Image))
	}
	return ok
}

// ran reports whether an earlier attempt of the container had an image of the same name.
func (p *podState) ran(c *corev1.Container) bool {
	f := p.rec.Facts.Containers[c.Name]
	return f != nil && f.Image == c.Image && f.ImageID != ""
}
