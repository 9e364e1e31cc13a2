package pods_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/image"
)

const pushedImage = "holt.local/default/inside:1"

func (a *api) namespaceUID(_ context.Context, name string) (types.UID, error) {
	if a.noNamespaces.Load() {
		return "", errors.New("no server answers")
	}
	return types.UID("uid-of-" + name), nil
}

// nodeWithServer returns a node whose server gives pushedImage to every caller, and a function that stops the server.
func nodeWithServer(t *testing.T) (n *node, stop func()) {
	ref, _ := faultyRegistry(t)
	host, _, _ := strings.Cut(ref, "/")
	way := &http.Transport{}
	t.Cleanup(way.CloseIdleConnections)
	server := httptest.NewServer(&httputil.ReverseProxy{Transport: way, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme = "http"
		r.Out.URL.Host = host
		r.Out.URL.Path = strings.Replace(r.In.URL.Path, "/default", "", 1)
	}})
	t.Cleanup(server.Close)
	n = newNodeOf(t, image.Servers{URLs: func() []string { return []string{server.URL} }, Transport: way})
	return n, server.Close
}

func TestAPushedImageIsOnlyForPodsOfItsNamespace(t *testing.T) {
	t.Parallel()
	n, _ := nodeWithServer(t)
	n.createPrivate("first", pushedImage, corev1.PullIfNotPresent)
	byDigest := n.waitReady("first").Status.ContainerStatuses[0].ImageID
	n.createPrivate("second", byDigest, corev1.PullNever)
	n.waitReady("second")
	img, _ := n.store.Lookup(pushedImage)
	for name, c := range map[string]struct {
		ref    string
		policy corev1.PullPolicy
		reason string
	}{
		"tag":    {pushedImage, corev1.PullIfNotPresent, "ImagePullBackOff"},
		"digest": {byDigest, corev1.PullAlways, "ImagePullBackOff"},
		"never":  {pushedImage, corev1.PullNever, "ErrImageNeverPull"},
		"id":     {img.ID, corev1.PullNever, "ErrImageNeverPull"},
	} {
		runs := newPod(name, container("main", "sleep"))
		mounts := newPod(name+"-volume", container("main", "sleep"))
		runs.Spec.Containers[0].Image = c.ref
		runs.Spec.Containers[0].ImagePullPolicy = c.policy
		mounts.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
		mounts.Spec.Volumes = []corev1.Volume{imageVolume("v", c.ref, c.policy)}
		for _, pod := range []*corev1.Pod{runs, mounts} {
			pod.Namespace = "other"
			n.api.create(pod)
			n.waitWaiting(pod.Name, c.reason)
		}
	}
}

func TestAPushedImageRestartsWithoutServers(t *testing.T) {
	t.Parallel()
	n, stopServer := nodeWithServer(t)
	policies := map[string]corev1.PullPolicy{"present": corev1.PullIfNotPresent, "always": corev1.PullAlways}
	restarts := func(pod *corev1.Pod) (sum int32) {
		for _, s := range pod.Status.ContainerStatuses {
			sum += s.RestartCount
		}
		return sum
	}
	awaitRestarts := func(name string) {
		before := restarts(n.api.get(name))
		n.waitPod(name, "restarts", func(pod *corev1.Pod) bool { return restarts(pod) > before+2 })
	}
	for name, policy := range policies {
		pod := newPod(name, container("main", "exit", "1"))
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		pod.Spec.Containers[0].Image = pushedImage
		pod.Spec.Containers[0].ImagePullPolicy = policy
		n.api.create(pod)
		awaitRestarts(name)
	}
	stopServer()
	n.createPrivate("new", pushedImage, corev1.PullAlways) // the tag may have moved
	n.waitWaiting("new", "ImagePullBackOff")
	n.stop()
	n.api.noNamespaces.Store(true)
	n.start()
	for name := range policies {
		awaitRestarts(name)
	}
}
