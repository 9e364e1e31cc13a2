package amend_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/amend"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

var (
	registry = kinds.Builtin()
	now      = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
)

// state is a list of objects. An object replaces an earlier one with the same key.
type state []fsm.Value

// base is in every state of the tests, unless a test replaces it.
func base() state {
	return state{namespace("kube-system"), namespace("shop"), node("a", volumedata.Report{}), node("b", volumedata.Report{})}
}

func keyOf(obj fsm.Value) fsm.Key {
	key := fsm.Key{Namespace: obj.GetNamespace(), Name: obj.GetName()}
	if custom, ok := obj.(*kinds.CustomObject); ok {
		key.Resource = map[string]string{"VolumeSnapshot": volumeutil.Snapshots, "VolumeSnapshotContent": volumeutil.SnapshotContents}[custom.Kind]
	} else {
		key.Resource = registry.Of(obj).StoredAs()
	}
	return key
}

func (s state) encode(t *testing.T) map[fsm.Key][]byte {
	t.Helper()
	stored := map[fsm.Key][]byte{}
	for _, obj := range slices.Concat(base(), s) {
		raw, err := registry.ByStore(keyOf(obj).Resource).Encode(obj)
		testkit.Must(t, err)
		stored[keyOf(obj)] = raw
	}
	return stored
}

func viewOf(t *testing.T, stored map[fsm.Key][]byte) fsm.View {
	t.Helper()
	var ops []fsm.Op
	for key, raw := range stored {
		if raw != nil {
			ops = append(ops, fsm.Op{Verb: fsm.Create, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw})
		}
	}
	command, err := fsm.Command{Ops: ops}.Encode()
	testkit.Must(t, err)
	store := fsm.New(registry.Schema(), 0)
	results, err := store.Apply(1, command)
	testkit.Must(t, err)
	for _, result := range results {
		testkit.Must(t, result.Err)
	}
	return store.View()
}

// restore returns the state after a restore. A nil present means that there is no cluster.
func restore(t *testing.T, backup, present state) (fsm.View, amend.Result) {
	t.Helper()
	var view *fsm.View
	if present != nil {
		view = new(viewOf(t, present.encode(t)))
	}
	stored := backup.encode(t)
	result, err := amend.Backup(stored, view, amend.Options{}, now)
	testkit.Must(t, err)
	for key, raw := range result.Changes {
		stored[key] = raw
	}
	return viewOf(t, stored), result
}

// summarize describes the objects that the rules care about. An object's name is followed by ! if it is Terminating.
func summarize(v fsm.View) string {
	var parts []string
	for o := range v.All() {
		mark := ""
		if o.Value.GetDeletionTimestamp() != nil {
			mark = "!"
		}
		switch obj := o.Value.(type) {
		case *corev1.Namespace:
			if mark != "" {
				parts = append(parts, "ns!")
			}
		case *corev1.PersistentVolumeClaim:
			parts = append(parts, "pvc"+mark)
		case *corev1.PersistentVolume:
			parts = append(parts, fmt.Sprintf("pv%s:%s", mark, obj.Spec.PersistentVolumeReclaimPolicy))
		case *copies.VolumeCopies:
			parts = append(parts, "record"+mark)
		case *kinds.CustomObject:
			if obj.Kind == "VolumeSnapshot" {
				parts = append(parts, "snapshot"+mark)
			} else {
				parts = append(parts, fmt.Sprintf("content%s:%s", mark, obj.Content()["spec"].(map[string]any)["deletionPolicy"]))
			}
		}
	}
	return strings.Join(parts, " ")
}

func kindsOf(result amend.Result) string {
	var all []string
	for _, effect := range result.Plan.Effects {
		all = append(all, string(effect.Kind))
	}
	return strings.Join(all, " ")
}

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(name), Annotations: map[string]string{}}
}

func with[T fsm.Value](obj T, change func(T)) T {
	change(obj)
	return obj
}

func deleting[T fsm.Value](obj T) T {
	obj.SetDeletionTimestamp(&metav1.Time{Time: now})
	return obj
}

func annotated[T fsm.Value](obj T, key, value string) T {
	volumeutil.Annotate(obj, key, value)
	return obj
}

func owned[T fsm.Value](obj T, kind, name string) T {
	obj.SetOwnerReferences([]metav1.OwnerReference{{APIVersion: "v1", Kind: kind, Name: name, UID: types.UID(name), Controller: new(true)}})
	return obj
}

func namespace(name string) *corev1.Namespace { return &corev1.Namespace{ObjectMeta: meta("", name)} }

// otherCluster returns the object that identifies a cluster which the backups are not from.
func otherCluster() *corev1.Namespace {
	return with(namespace("kube-system"), func(n *corev1.Namespace) { n.UID = "other" })
}

// silentNode is Ready, and has an agent that does not report.
func silentNode(name string) *corev1.Node {
	ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue}
	return &corev1.Node{ObjectMeta: meta("", name), Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{ready}}}
}

func node(name string, report volumedata.Report) *corev1.Node {
	return annotated(silentNode(name), volumedata.ReportAnnotation, report.Encode())
}

func downNode(name string) *corev1.Node {
	return with(node(name, volumedata.Report{}), func(n *corev1.Node) { n.Status.Conditions = nil })
}

func reporting(name string, data volumedata.Data) *corev1.Node {
	return node(name, volumedata.Report{Data: []volumedata.Data{data}})
}

// The tests have one claim, shop/web-db, and one volume.
const (
	claimName  = "web-db"
	volumeName = "pvc-" + claimName
)

var (
	directory = volumedata.Data{Volume: volumeName, Kind: transfer.Directory, Label: volumedata.Label{Namespace: "shop", Claim: claimName}}
	trashed   = volumedata.Data{Volume: volumeName, Kind: transfer.Directory, Label: directory.Label, Deleted: now, Expires: now.Add(time.Hour)}
	image     = volumedata.Data{Volume: volumeName, Kind: transfer.Image, Image: &volumedata.Image{ID: 1, Size: 64 << 20, Capacity: 64 << 20}}
)

func unboundClaim() *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: meta("shop", claimName)}
}

func claim() *corev1.PersistentVolumeClaim {
	c := annotated(unboundClaim(), volumeutil.BindCompleted, "yes")
	c.Spec.VolumeName = volumeName
	return c
}

func csi(driver string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: meta("", volumeName), Spec: corev1.PersistentVolumeSpec{
		PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
		ClaimRef:                      volumeutil.Reference(claim()),
		PersistentVolumeSource:        corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: volumeName}},
	}}
}

func external() *corev1.PersistentVolume { return csi("disks.example.com") }

func sized() *corev1.PersistentVolume { return csi(copies.Driver) }

// unmade is a local volume whose directory has not been created.
func unmade(node string) *corev1.PersistentVolume {
	pv := external()
	pv.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/volumes/" + volumeName}}
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: node}
	return pv
}

func local(node string) *corev1.PersistentVolume {
	return annotated(unmade(node), localvolume.MadeAnnotation, "true")
}

func retained(pv *corev1.PersistentVolume) *corev1.PersistentVolume {
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	return pv
}

// record is a sized volume on one node, or a replicated volume on two.
func record(nodes ...string) *copies.VolumeCopies {
	r := &copies.VolumeCopies{ObjectMeta: meta("", volumeName), Spec: copies.Spec{Request: 32 << 20, Capacity: 32 << 20}}
	for i, node := range nodes {
		r.Spec.Copies = append(r.Spec.Copies, copies.Copy{Node: node, ID: int64(i + 1), State: copies.Current, Size: 32 << 20})
	}
	if len(nodes) == 2 {
		r.Spec.Mirror = &copies.Mirror{Primary: nodes[0], Port: 7800}
	}
	return r
}

func emptyRecord(node string) *copies.VolumeCopies {
	r := record(node)
	r.Spec.Capacity = 0
	r.Spec.Copies[0].Size = 0
	return r
}

func pending(r *copies.VolumeCopies) *copies.VolumeCopies {
	return annotated(r, "volumes.holt.dev/pending-claim", "shop/"+claimName)
}

func custom(kind, namespace, name string, spec map[string]any) *kinds.CustomObject {
	o := &kinds.CustomObject{ObjectMeta: meta(namespace, name)}
	o.APIVersion = "snapshot.storage.k8s.io/v1"
	o.Kind = kind
	o.Edit()["spec"] = spec
	return o
}

func snapshot() *kinds.CustomObject {
	return custom("VolumeSnapshot", "shop", "daily", map[string]any{"source": map[string]any{"persistentVolumeClaimName": claimName}})
}

func content(driver, policy string) *kinds.CustomObject {
	return custom("VolumeSnapshotContent", "", "snapcontent-daily", map[string]any{
		"driver": driver, "deletionPolicy": policy, "source": map[string]any{"volumeHandle": volumeName},
		"volumeSnapshotRef": map[string]any{"namespace": "shop", "name": "daily", "uid": "daily"},
	})
}

func snapshotRecord() *copies.VolumeCopies {
	r := record("a")
	r.Name = "snapshot-daily"
	r.Spec.Snapshot = true
	return r
}
