package volumesnapshot

import (
	"fmt"
	"strings"
	"testing"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/controllertest/bundletest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumesnapshotapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	size   = 64 << 20
	ofData = "spec: {source: {persistentVolumeClaimName: data}}"
)

// fixture has the claim data, whose volume is on the node a. That node has room for one volume snapshot.
type fixture struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Cluster: ct.New(t), t: t}
	f.Kinds.Extend(customresources.NewCatalog(f.Store, nil).Kinds)
	bundletest.Create(t, f.Cluster, volumesnapshotapi.Bundle())
	f.Create(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a", Annotations: map[string]string{copies.OfferAnnotation: fmt.Sprintf(`{"bytes":%d}`, 2*size)}}})
	f.Create(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "data"},
		Spec: copies.Spec{Request: size, Capacity: size, FSType: "ext4", Copies: []copies.Copy{{Node: "a", ID: 1, State: copies.Current, Size: size}}}})
	f.boundClaim("data", copies.Driver)
	f.loop = f.Loop(New())
	f.Idle(f.loop)
	return f
}

func newClaim(name string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("64Mi")}}}}
}

func restoreOf(snapshot string) *corev1.PersistentVolumeClaim {
	c := newClaim("restored")
	c.Spec.DataSourceRef = &corev1.TypedObjectReference{APIGroup: new(snapshotv1.GroupName), Kind: "VolumeSnapshot", Name: snapshot}
	return c
}

// boundClaim creates a claim and its volume. Without a driver, the volume is a folder.
func (f *fixture) boundClaim(name, driver string) {
	c := newClaim(name)
	c.Spec.VolumeName = name
	c.Annotations = map[string]string{volumeutil.BindCompleted: "yes"}
	f.Create(c)
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{AccessModes: c.Spec.AccessModes, Capacity: c.Spec.Resources.Requests, ClaimRef: volumeutil.Reference(c)}}
	if driver == "" {
		pv.Spec.HostPath = &corev1.HostPathVolumeSource{Path: "/data"}
	} else {
		pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: name}
	}
	f.Create(pv)
}

// settle also checks that the watches have missed nothing, and that all objects fit their schemas.
func (f *fixture) settle() {
	f.t.Helper()
	f.Settle(nil, f.loop)
	f.Idle(f.loop)
	for o := range f.Store.View().List(kinds.CustomObjects, "") {
		testkit.Must(f.t, f.Kinds.ByStore(o.Resource).ValidateCreate(o.Value).ToAggregate())
	}
}

func keyOf(resource, name string) fsm.Key {
	if resource == volumeutil.Snapshots {
		return fsm.Key{Resource: resource, Namespace: "default", Name: name}
	}
	return fsm.Key{Resource: resource, Name: name}
}

// write changes a custom object. An existing object keeps its metadata.
func (f *fixture) write(verb controllers.Verb, resource, name, manifest string) {
	f.t.Helper()
	o := &kinds.CustomObject{}
	key := keyOf(resource, name)
	testkit.Must(f.t, yaml.Unmarshal([]byte(manifest), o))
	o.SetGroupVersionKind(f.Kinds.ByStore(resource).GVK)
	o.Namespace = key.Namespace
	o.Name = name
	if old, ok := f.Store.View().Get(key); ok {
		stored := old.Value.DeepCopyObject().(*kinds.CustomObject)
		if verb == controllers.Delete {
			o = stored
		} else {
			o.ObjectMeta = stored.ObjectMeta
		}
	}
	testkit.Must(f.t, f.Writer.Write(f.t.Context(), "test", []controllers.Change{{Verb: verb, Resource: resource, Object: o}})[0])
}

func (f *fixture) take(name, manifest string) {
	f.t.Helper()
	f.write(controllers.Create, volumeutil.Snapshots, name, manifest)
	f.settle()
}

func (f *fixture) remove(resource, name string) {
	f.t.Helper()
	f.write(controllers.Delete, resource, name, "{}")
	f.settle()
}

func (f *fixture) snapshot(name string) *snapshot {
	return volumeutil.Decode[snapshot](f.Store.View(), keyOf(volumeutil.Snapshots, name))
}

func (f *fixture) record(snapshot string) *copies.VolumeCopies {
	f.t.Helper()
	return ct.Get[*copies.VolumeCopies](f.Cluster, "snapshot-"+string(f.snapshot(snapshot).UID))
}

// report changes a volume snapshot's record, as its agent does.
func (f *fixture) report(snapshot string, change func(*copies.Spec)) {
	f.t.Helper()
	ct.Edit(f.Cluster, f.record(snapshot).Name, func(r *copies.VolumeCopies) { change(&r.Spec) })
	f.settle()
}

func copied(s *copies.Spec) {
	s.Capacity = s.Request
	s.Copies[0].Size = s.Request
}

// want checks whether a volume snapshot is ready, and a part of its error. An empty part means no error.
func (f *fixture) want(name string, ready bool, part string) {
	f.t.Helper()
	s := ptr.Deref(f.snapshot(name).Status, snapshotv1.VolumeSnapshotStatus{})
	if got := messageOf(s.Error); !ptr.Equal(s.ReadyToUse, &ready) || !strings.Contains(got, part) || part == "" && got != "" {
		f.t.Fatalf("%s: ready %v with the error %q, want %v with %q", name, ptr.Deref(s.ReadyToUse, false), got, ready, part)
	}
}
