package amend

import (
	"encoding/json"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// objects are the objects of one state that Needs selects. The typed maps point to the same objects as all.
type objects struct {
	all        map[fsm.Key]fsm.Value
	namespaces map[string]*corev1.Namespace
	nodes      map[string]*corev1.Node
	claims     map[fsm.Key]*corev1.PersistentVolumeClaim
	volumes    map[string]*corev1.PersistentVolume
	records    map[string]*copies.VolumeCopies
	snapshots  map[fsm.Key]*snapshot
	contents   map[string]*content
	pods       map[fsm.Key]*corev1.Pod
	jobs       map[fsm.Key]*batchv1.Job
	cronJobs   map[fsm.Key]*batchv1.CronJob
	bindings   map[fsm.Key]binding
	// podsByOwner finds pods by the UID of their controller. It may list pods that have been removed.
	podsByOwner map[types.UID][]fsm.Key
	// podRanges is the content of the ConfigMap that adds address ranges for pods.
	podRanges map[string]string
}

// snapshot and content are custom objects. Changes go to the embedded object, and typed is a copy from before any change.
type (
	snapshot struct {
		*kinds.CustomObject
		typed snapshotv1.VolumeSnapshot
	}
	content struct {
		*kinds.CustomObject
		typed snapshotv1.VolumeSnapshotContent
	}
)

func newObjects() *objects {
	return &objects{
		all:         map[fsm.Key]fsm.Value{},
		namespaces:  map[string]*corev1.Namespace{},
		nodes:       map[string]*corev1.Node{},
		claims:      map[fsm.Key]*corev1.PersistentVolumeClaim{},
		volumes:     map[string]*corev1.PersistentVolume{},
		records:     map[string]*copies.VolumeCopies{},
		snapshots:   map[fsm.Key]*snapshot{},
		contents:    map[string]*content{},
		pods:        map[fsm.Key]*corev1.Pod{},
		jobs:        map[fsm.Key]*batchv1.Job{},
		cronJobs:    map[fsm.Key]*batchv1.CronJob{},
		bindings:    map[fsm.Key]binding{},
		podsByOwner: map[types.UID][]fsm.Key{},
	}
}

func (o *objects) add(key fsm.Key, value fsm.Value) {
	o.all[key] = value
	switch v := value.(type) {
	case *corev1.Namespace:
		o.namespaces[key.Name] = v
	case *corev1.Node:
		o.nodes[key.Name] = v
	case *corev1.PersistentVolumeClaim:
		o.claims[key] = v
	case *corev1.PersistentVolume:
		o.volumes[key.Name] = v
	case *copies.VolumeCopies:
		o.records[key.Name] = v
	case *kinds.CustomObject:
		o.addCustom(key, v)
	case *corev1.Pod:
		o.pods[key] = v
		if owner := metav1.GetControllerOfNoCopy(v); owner != nil {
			o.podsByOwner[owner.UID] = append(o.podsByOwner[owner.UID], key)
		}
	case *batchv1.Job:
		o.jobs[key] = v
	case *batchv1.CronJob:
		o.cronJobs[key] = v
	case *rbacv1.RoleBinding:
		o.bindings[key] = binding{Value: v, role: v.RoleRef, subjects: &v.Subjects}
	case *rbacv1.ClusterRoleBinding:
		o.bindings[key] = binding{Value: v, role: v.RoleRef, subjects: &v.Subjects}
	case *corev1.ConfigMap:
		o.podRanges = v.Data
	}
}

// hasSame reports whether the object with this key is obj, perhaps in another version.
func (o *objects) hasSame(key fsm.Key, obj metav1.Object) bool {
	own := o.all[key]
	return own != nil && own.GetUID() == obj.GetUID()
}

// addCustom skips an object that does not fit its type, because no controller acts on such an object.
func (o *objects) addCustom(key fsm.Key, custom *kinds.CustomObject) {
	data, err := custom.MarshalJSON()
	if err != nil {
		return
	}
	if key.Resource == volumeutil.Snapshots {
		s := &snapshot{CustomObject: custom}
		if err := json.Unmarshal(data, &s.typed); err == nil {
			o.snapshots[key] = s
		}
		return
	}
	c := &content{CustomObject: custom}
	if err := json.Unmarshal(data, &c.typed); err == nil {
		o.contents[key.Name] = c
	}
}

// removeVolume removes the PersistentVolume and the record with this name.
func (o *objects) removeVolume(name string) {
	delete(o.volumes, name)
	delete(o.records, name)
	delete(o.all, fsm.Key{Resource: volumeutil.Volumes, Name: name})
	delete(o.all, fsm.Key{Resource: copies.Store, Name: name})
}

func (o *objects) removeContent(name string) {
	delete(o.contents, name)
	delete(o.all, fsm.Key{Resource: volumeutil.SnapshotContents, Name: name})
}

// clusterID is the UID of the namespace kube-system, which a rotation of the CA does not change.
func (o *objects) clusterID() types.UID {
	if system := o.namespaces[metav1.NamespaceSystem]; system != nil {
		return system.UID
	}
	return ""
}

func (o *objects) volume(name string) volumedata.Volume {
	return volumedata.Volume{Name: name, PV: o.volumes[name], Record: o.records[name]}
}

func claimKey(namespace, name string) fsm.Key {
	return fsm.Key{Resource: volumeutil.Claims, Namespace: namespace, Name: name}
}

// claimOf returns the claim that keeps a volume from being released, or nil. The volume may be nil.
func (o *objects) claimOf(pv *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	if pv == nil || pv.Spec.ClaimRef == nil {
		return nil
	}
	claim := o.claims[claimKey(pv.Spec.ClaimRef.Namespace, pv.Spec.ClaimRef.Name)]
	if claim == nil || !volumeutil.Reserves(pv, claim) {
		return nil
	}
	if claim.Spec.VolumeName != "" && claim.Spec.VolumeName != pv.Name {
		return nil
	}
	return claim
}

// doomed reports whether a namespaced object is being deleted, by itself or with its namespace.
func (o *objects) doomed(obj metav1.Object) bool {
	namespace := o.namespaces[obj.GetNamespace()]
	return terminating(obj) || namespace != nil && terminating(namespace)
}

func terminating(obj metav1.Object) bool { return obj.GetDeletionTimestamp() != nil }

// holding is one node's data for a volume.
type holding struct {
	volumedata.Found
	// inUse is set if a record says that pods use this copy, or if they used it last.
	inUse bool
}

// recorded returns the data that the records of a volume say the nodes have.
func (o *objects) recorded(name string) (all []holding) {
	v := o.volume(name)
	data := volumedata.Data{Volume: name, Kind: transfer.Directory, Label: labelOf(v)}
	if v.Record == nil {
		if !v.Exists() || v.PV.Annotations[localvolume.MadeAnnotation] == "" {
			return nil
		}
		return []holding{{Found: volumedata.Found{Node: localvolume.NodeOf(v.PV), Data: data}, inUse: true}}
	}
	spec := &v.Record.Spec
	data.Kind = transfer.Image
	for _, c := range spec.Copies {
		if c.Size == 0 || spec.Capacity == 0 {
			continue
		}
		data.Image = &volumedata.Image{ID: c.ID, Size: c.Size, Capacity: spec.Capacity, FSType: spec.FSType,
			Replica: spec.Mirror != nil, Snapshot: spec.Snapshot}
		inUse := c.State == copies.Current || spec.Mirror != nil && c.State != copies.Retired
		all = append(all, holding{Found: volumedata.Found{Node: c.Node, Data: data}, inUse: inUse})
	}
	return all
}

func labelOf(v volumedata.Volume) volumedata.Label {
	switch {
	case v.PV != nil:
		return volumedata.LabelOf(v.PV)
	case v.Record != nil:
		return volumedata.LabelOfRecord(v.Record)
	}
	return volumedata.Label{}
}

// describe returns an effect that identifies a volume, with the nodes that its records point to.
func (o *objects) describe(name string) holtapi.RestoreEffect {
	v := o.volume(name)
	label := labelOf(v)
	about := holtapi.RestoreEffect{Namespace: label.Namespace, Claim: label.Claim, Volume: name, Class: label.Class}
	if v.Exists() {
		for _, c := range v.Spec().Copies {
			about.Nodes = append(about.Nodes, c.Node)
		}
	}
	return about
}
