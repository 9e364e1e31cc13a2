package imagebuild

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
)

// Reader reads the settings of images from the cluster, each only once. Any goroutine may use it.
type Reader struct {
	API    *client.Client
	Pusher *push.Pusher
	// lookups has a func() (holtapi.ImageSettings, error) for each Query.
	lookups sync.Map
}

// Query has the parameters of holtapi.PathImageSettings.
type Query struct {
	Image, Node string
	Latest      bool
}

// Settings returns the settings of an image, as the pods of a namespace would get it.
func (r *Reader) Settings(ctx context.Context, namespace string, q Query) (holtapi.ImageSettings, error) {
	once := sync.OnceValues(func() (holtapi.ImageSettings, error) { return r.lookUp(ctx, namespace, q) })
	lookup, _ := r.lookups.LoadOrStore(q, once)
	settings, err := lookup.(func() (holtapi.ImageSettings, error))()
	if err != nil { // the image may be there by the next time
		r.lookups.Delete(q)
	}
	return settings, err
}

func (r *Reader) lookUp(ctx context.Context, namespace string, q Query) (settings holtapi.ImageSettings, err error) {
	if name, isPushed := images.Parse(q.Image); isPushed && name.Namespace == namespace {
		settings, err := r.Pusher.Settings(ctx, name)
		if !errors.Is(err, push.ErrNotFound) { // otherwise it may have been imported on the nodes
			return settings, err
		}
	}
	query := url.Values{"namespace": {namespace}, "image": {q.Image}, "node": {q.Node}, "latest": {strconv.FormatBool(q.Latest)}}
	err = r.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathImageSettings, Query: query.Encode()}, &settings)
	return settings, err
}

// VolumesOf returns the VOLUMEs of the images that the pods run. With an error, it still returns those that it could read.
// A node pulls a tag only once, so the same tag can be a different image on each node. Only a pod's status says which one it runs.
func (r *Reader) VolumesOf(ctx context.Context, pods []*corev1.Pod) ([]string, error) {
	volumes := sets.New[string]()
	asked := sets.New[string]()
	var firstErr error
	for _, pod := range pods {
		main := pod.Spec.Containers[0]
		at := slices.IndexFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.Name == main.Name && s.ImageID != "" })
		if at < 0 || asked.Has(pod.Status.ContainerStatuses[at].ImageID) {
			continue
		}
		id := pod.Status.ContainerStatuses[at].ImageID
		asked.Insert(id)
		q := Query{Image: main.Image, Node: pod.Spec.NodeName}
		if !strings.Contains(main.Image, "@") && strings.Contains(id, "@") {
			q.Image = id
		}
		settings, err := r.Settings(ctx, pod.Namespace, q)
		volumes.Insert(settings.Volumes...)
		if firstErr == nil {
			firstErr = err
		}
	}
	return sets.List(volumes), firstErr
}
