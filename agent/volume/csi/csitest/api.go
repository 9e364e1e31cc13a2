package csitest

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"reflect"
	"strconv"
	"sync"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
)

// NodeName is the name of the API's only Node.
const NodeName = "node-1"

// API implements csi.API. Objects are known by their Go type and their name.
type API struct {
	mu       sync.Mutex
	objects  map[string][]byte
	revision int
	requests int
	down     bool
	events   []string
}

// NewAPI returns an API with a Node.
func NewAPI() *API {
	a := &API{objects: map[string][]byte{}}
	a.Put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: NodeName, UID: "node-uid"}})
	return a
}

// Open opens the CSI side of an agent that uses this API.
func (a *API) Open(paths nodepaths.Paths, log *slog.Logger) *csi.Node {
	return csi.Open(csi.Config{Name: NodeName, Paths: paths, API: a, Log: log,
		Cached: func() *corev1.Node { return Read[corev1.Node](a, NodeName) },
		Event: func(about corev1.ObjectReference, _, reason, _ string) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.events = append(a.events, about.Kind+" "+reason)
		}})
}

// Attach does the work of the leader and the attacher.
func (a *API) Attach(pv *corev1.PersistentVolume) *storagev1.VolumeAttachment {
	attached := &storagev1.VolumeAttachment{ObjectMeta: metav1.ObjectMeta{Name: attachment.Name(pv.Spec.CSI, NodeName)},
		Status: storagev1.VolumeAttachmentStatus{Attached: true, AttachmentMetadata: map[string]string{"lun": "7"}}}
	a.Put(attached)
	return attached
}

// SetDown makes all requests fail, or work again.
func (a *API) SetDown(down bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.down = down
}

// Seen returns the number of requests, and the kinds and reasons of the Events.
func (a *API) Seen() (requests int, events []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.requests, append(events, a.events...)
}

// Put stores an object, whatever was there.
func (a *API) Put(o client.Object) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.put(o)
}

// Read returns a copy of an object, which is empty if there is none.
func Read[T any](a *API, name string) *T {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := new(T)
	_ = json.Unmarshal(a.objects[key(out, name)], out)
	return out
}

func key(o any, name string) string { return reflect.TypeOf(o).String() + "/" + name }

func (a *API) put(o client.Object) {
	a.revision++
	o.SetResourceVersion(strconv.Itoa(a.revision))
	a.objects[key(o, o.GetName())], _ = json.Marshal(o)
}

func (a *API) request(do func() error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests++
	if a.down {
		return errors.New("no server answers")
	}
	return do()
}

// Get implements csi.API.
func (a *API) Get(_ context.Context, r schema.GroupVersionResource, _, name string, out client.Object) error {
	return a.request(func() error {
		if data, ok := a.objects[key(out, name)]; ok {
			return json.Unmarshal(data, out)
		}
		return apierrors.NewNotFound(r.GroupResource(), name)
	})
}

// Create implements csi.API.
func (a *API) Create(ctx context.Context, r schema.GroupVersionResource, o client.Object) error {
	return a.Update(ctx, r, o, "")
}

// Update implements csi.API.
func (a *API) Update(_ context.Context, r schema.GroupVersionResource, o client.Object, _ string) error {
	return a.request(func() error {
		var old metav1.PartialObjectMetadata
		_ = json.Unmarshal(a.objects[key(o, o.GetName())], &old)
		if old.ResourceVersion != o.GetResourceVersion() {
			return apierrors.NewConflict(r.GroupResource(), o.GetName(), errors.New("the object has changed"))
		}
		a.put(o)
		return nil
	})
}
