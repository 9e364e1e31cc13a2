package persistentvolume

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const name = "persistentvolume-controller"

// New returns the controller. Its keys are claims, volumes, records, and reservation.
func New() controllers.Controller {
	return controllers.Controller{
		Name: name,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			volumeutil.Claims:  ofClaim,
			volumeutil.Volumes: ofVolume,
			volumeutil.Classes: func(v fsm.View, _ *fsm.Object) []fsm.Key { return unbound(v) },
			copies.Store:       ofRecord,
			"pods":             ofPod,
			"nodes":            ofNode,
		},
		Plan: plan,
	}
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	events := recorder{&p, v}
	b := &binder{plan: &p, view: v, now: now, events: events, provisioner: provisioner{&p, v, now, events}}
	if key == reservation {
		b.provisioner.reserve()
	} else if o, exists := v.Get(key); exists {
		switch obj := o.Value.(type) {
		case *corev1.PersistentVolumeClaim:
			b.claim(obj)
		case *corev1.PersistentVolume:
			b.volume(obj)
		case *copies.VolumeCopies:
			b.record(obj)
		}
	}
	return p
}

// ofClaim returns the keys of the claim, of the volumes that it refers to or that refer to it, and of its record.
func ofClaim(v fsm.View, o *fsm.Object) []fsm.Key {
	keys := []fsm.Key{o.Key}
	if c, ok := o.Value.(*corev1.PersistentVolumeClaim); ok && c.Spec.VolumeName != "" {
		keys = append(keys, fsm.Key{Resource: volumeutil.Volumes, Name: c.Spec.VolumeName})
	}
	if record := volumeutil.Record(v, volumeutil.VolumeName(o.Value.(*corev1.PersistentVolumeClaim))); record != nil {
		keys = append(keys, recordKey(record.Name))
	}
	for volume := range v.ByIndex(volumeutil.Volumes, kinds.ByClaim, o.Namespace+"/"+o.Name) {
		keys = append(keys, volume.Key)
	}
	return keys
}

// ofVolume returns the keys of the volume, its record and its claim. For a free volume, it adds all unbound claims.
func ofVolume(v fsm.View, o *fsm.Object) []fsm.Key {
	pv, ok := o.Value.(*corev1.PersistentVolume)
	if !ok {
		return nil
	}
	keys := []fsm.Key{o.Key}
	if volumeutil.IsDiskImage(pv) {
		keys = append(keys, recordKey(pv.Name))
	}
	if ref := pv.Spec.ClaimRef; ref != nil {
		keys = append(keys, fsm.Key{Resource: volumeutil.Claims, Namespace: ref.Namespace, Name: ref.Name})
	}
	for c := range v.ByIndex(volumeutil.Claims, kinds.ByVolume, pv.Name) {
		keys = append(keys, c.Key)
	}
	if pv.Spec.ClaimRef == nil {
		keys = append(keys, unbound(v)...)
	}
	return keys
}

// unbound returns the claims that have no volume yet.
func unbound(v fsm.View) []fsm.Key {
	var keys []fsm.Key
	for o := range v.ByIndex(volumeutil.Claims, kinds.ByVolume, "") {
		keys = append(keys, o.Key)
	}
	return keys
}

// ofPod returns the claims that a pod without a node waits for.
func ofPod(v fsm.View, o *fsm.Object) []fsm.Key {
	pod, ok := o.Value.(*corev1.Pod)
	if !ok || pod.Spec.NodeName != "" {
		return nil
	}
	var keys []fsm.Key
	for i := range pod.Spec.Volumes {
		claimName, _ := volumeutil.ClaimOf(pod, &pod.Spec.Volumes[i])
		if c := volumeutil.Claim(v, pod.Namespace, claimName); claimName != "" && c != nil && c.Spec.VolumeName == "" {
			keys = append(keys, fsm.Key{Resource: volumeutil.Claims, Namespace: pod.Namespace, Name: claimName})
		}
	}
	return keys
}

// ofNode returns the records that have a copy on a node that is not Ready, and the unbound claims if the node's disk report
// has changed. For a deleted node, it adds the local volumes there and the claims that may have selected the node.
func ofNode(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	node := volumeutil.Node(v, o.Name)
	if node == nil || !podrules.NodeReady(node) {
		for record := range v.ByIndex(copies.Store, kinds.ByCopy, o.Name) {
			keys = append(keys, ofRecord(v, record)...)
		}
	}
	if node != nil {
		// The function also gets the old version of a changed Node, so comparing the texts finds a new report without parsing it.
		if o.Value.GetAnnotations()[volumedata.ReportAnnotation] != node.Annotations[volumedata.ReportAnnotation] {
			keys = append(keys, unbound(v)...)
		}
		return keys
	}
	keys = append(keys, unbound(v)...)
	for pv := range volumeutil.All(v) {
		if localvolume.NodeOf(pv) == o.Name {
			keys = append(keys, fsm.Key{Resource: volumeutil.Volumes, Name: pv.Name})
		}
	}
	return keys
}

// binder makes one plan.
type binder struct {
	plan        *controllers.Plan
	view        fsm.View
	now         time.Time
	events      recorder
	provisioner provisioner
}

// recorder adds events to a plan.
type recorder struct {
	plan *controllers.Plan
	view fsm.View
}

// record adds an Event, unless the same Event exists already.
func (r recorder) record(resource string, obj fsm.Value, kind, reason, message string) {
	volumeevents.Tell(r.view, r.plan, name, volumeevents.Note{Resource: resource, About: obj,
		Event: controllers.Event{Type: kind, Reason: reason, Message: message}})
}

func (r recorder) recordOnClaim(c *corev1.PersistentVolumeClaim, kind, reason, message string) {
	r.record(volumeutil.Claims, c, kind, reason, message)
}
