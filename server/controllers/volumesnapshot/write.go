package volumesnapshot

import (
	"slices"
	"strings"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/kinds"
)

// errorMark begins the errors that this controller writes into a status.
const errorMark = copies.Driver + ": "

// stored returns an object that the plan has found already.
func (p *planner) stored(key fsm.Key) fsm.Value {
	o, _ := p.view.Get(key)
	return o.Value
}

// edit returns a copy of a stored object. Unlike a decoded object, it keeps the fields of newer CRDs.
func (p *planner) edit(key fsm.Key) fsm.Value { return p.stored(key).DeepCopyObject().(fsm.Value) }

// addFinalizer plans to add the finalizer, and reports whether it was missing.
func (p *planner) addFinalizer(key fsm.Key, finalizer string) bool {
	if slices.Contains(p.stored(key).GetFinalizers(), finalizer) {
		return false
	}
	next := p.edit(key)
	next.SetFinalizers(append(next.GetFinalizers(), finalizer))
	p.Update(key.Resource, next)
	return true
}

func (p *planner) removeFinalizers(key fsm.Key, finalizers ...string) {
	listed := func(f string) bool { return slices.Contains(finalizers, f) }
	if slices.ContainsFunc(p.stored(key).GetFinalizers(), listed) {
		next := p.edit(key)
		next.SetFinalizers(slices.DeleteFunc(next.GetFinalizers(), listed))
		p.Update(key.Resource, next)
	}
}

func (p *planner) setField(key fsm.Key, value string, path ...string) {
	next := p.edit(key).(*kinds.CustomObject)
	if unstructured.SetNestedField(next.Edit(), value, path...) == nil {
		p.Update(key.Resource, next)
	}
}

// setStatus writes the status of the plan's object, and reports whether it differs from the old status.
func (p *planner) setStatus(old, status any) bool {
	if equality.Semantic.DeepEqual(old, status) {
		return false
	}
	next := p.edit(p.key).(*kinds.CustomObject)
	next.Edit()["status"] = fields(status)
	p.UpdateStatus(p.key.Resource, next)
	return true
}

func fields(typed any) map[string]any {
	m, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(typed) // it cannot fail for the types of the API
	return m
}

// recordEvent records an Event about the plan's object, unless the same Event exists already.
func (p *planner) recordEvent(kind, reason, message string) {
	volumeevents.Tell(p.view, &p.Plan, name, volumeevents.Note{Resource: p.key.Resource, About: p.stored(p.key),
		Event: controllers.Event{Type: kind, Reason: reason, Message: message}})
}

// warn records a failure as an Event, and returns it as the error of a status. The same failure keeps its time.
func (p *planner) warn(old *snapshotv1.VolumeSnapshotError, reason string, err error) *snapshotv1.VolumeSnapshotError {
	p.recordEvent(corev1.EventTypeWarning, reason, err.Error())
	if message := errorMark + err.Error(); message != messageOf(old) {
		return &snapshotv1.VolumeSnapshotError{Time: &metav1.Time{Time: p.now}, Message: &message}
	}
	return old
}

func messageOf(e *snapshotv1.VolumeSnapshotError) string {
	if e == nil {
		return ""
	}
	return ptr.Deref(e.Message, "")
}

// foreign reports whether another controller wrote the error. That controller would write it again if it were replaced.
func foreign(e *snapshotv1.VolumeSnapshotError) bool {
	return e != nil && !strings.HasPrefix(messageOf(e), errorMark)
}
