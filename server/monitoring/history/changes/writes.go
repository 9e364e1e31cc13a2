package changes

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/diff"
)

// write records what a person or a program has done to an object.
func (b *batch) write(e fsm.Event) {
	if r, ok := lifecycleRecord(e); ok {
		r.User = b.journal.requesters.userOf(e)
		b.emit(e.Object, r)
	} else if mayBeEdit(e) {
		b.edit(e)
	}
}

// lifecycleRecord describes the creation of an object, the request to delete it, or its removal.
func lifecycleRecord(e fsm.Event) (r record, ok bool) {
	o := e.Object
	switch {
	case e.Type == fsm.Added && (isPerson(e.User) || !isFixture(o)):
		r.Type = holtapi.ChangeCreated
		r.Summary = creationSummary(o.Value)
		r.Time = o.Value.GetCreationTimestamp().Time
		r.Author = writer(nil, o.Value.GetManagedFields(), holtapi.ChangeCreated).Manager
	case e.Type == fsm.Deleted && (isPerson(e.User) || !isFixture(o) || o.Namespace == ""):
		r.Type = holtapi.ChangeDeleted
		r.Summary = deletionSummary(e)
	case e.Type == fsm.Modified && beginsDeletion(e):
		r.Type = holtapi.ChangeEdited
		r.Summary = "deletion requested"
		r.Time = deletionTime(o.Value)
		if e.User != "" {
			r.part = requestPart + string(o.Value.GetUID())
		}
	default:
		return r, false
	}
	return r, true
}

// mayBeEdit is a quick test that rules out most updates of the status and of bookkeeping.
func mayBeEdit(e fsm.Event) bool {
	if e.Type != fsm.Modified {
		return false
	}
	return !sameMetadata(e.Prev.Value, e.Object.Value) || !sameContent(e.Prev.Value, e.Object.Value)
}

// isFixture reports whether the servers created the object, such as a default role. Most such objects have no field manager,
// but a user's empty object has no manager either.
func isFixture(o *fsm.Object) bool {
	switch managers := o.Value.GetManagedFields(); {
	case len(managers) > 0:
		return o.Resource == kinds.Definitions && len(managers) == 1 && managers[0].Manager == "holt"
	case o.Resource == "serviceaccounts":
		return o.Name == "default"
	case apps.ID(o.Key) != "" || o.Resource == nodes || strings.HasPrefix(o.Resource, "persistentvolume"):
		return false
	}
	return o.Namespace == "" || strings.HasPrefix(o.Namespace, "kube-") || o.Resource == "services" || o.Name == "kube-root-ca.crt" ||
		len(o.Value.GetOwnerReferences()) > 0
}

func beginsDeletion(e fsm.Event) bool {
	return e.Prev.Value.GetDeletionTimestamp() == nil && e.Object.Value.GetDeletionTimestamp() != nil
}

func deletionTime(v fsm.Value) time.Time {
	if grace := v.GetDeletionGracePeriodSeconds(); grace != nil {
		return v.GetDeletionTimestamp().Add(-time.Duration(*grace) * time.Second)
	}
	return v.GetDeletionTimestamp().Time
}

func sameMetadata(a, b fsm.Value) bool {
	return maps.Equal(a.GetLabels(), b.GetLabels()) &&
		(maps.Equal(a.GetAnnotations(), b.GetAnnotations()) || maps.Equal(annotationsOf(a), annotationsOf(b)))
}

// sameContent compares all but metadata and status, without encoding. The revisions share their equal parts, so this is quick.
func sameContent(a, b fsm.Value) bool {
	switch a.(type) {
	case *kinds.CustomObject, *corev1.Pod:
		return a.GetGeneration() == b.GetGeneration()
	}
	if kinds.Compressed(a) {
		return a.GetGeneration() == b.GetGeneration()
	}
	x := reflect.ValueOf(a).Elem()
	y := reflect.ValueOf(b).Elem()
	for i := range x.NumField() {
		if f := x.Type().Field(i); !f.Anonymous && f.Name != "Status" && !reflect.DeepEqual(x.Field(i).Addr().Interface(), y.Field(i).Addr().Interface()) {
			return false
		}
	}
	return true
}

func (b *batch) edit(e fsm.Event) {
	const compression = 10 // of the schemas in a CRD
	o := e.Object
	cost := diffCost + diffCostPerByte*time.Duration(len(e.Prev.Raw)+len(o.Raw))
	if kinds.Compressed(o.Value) {
		cost *= compression
	}
	if !b.affords(b.streamOf(o, writes), cost) {
		return
	}
	r, fields, ok := editRecord(e)
	if !ok {
		return
	}
	if len(fields) > 0 {
		r.diff = encodeFields(fields)
	}
	// Skip the edits with which the servers finish setting up a new object.
	isNew := b.now.Sub(o.Value.GetCreationTimestamp().Time) < setupTime
	isSystemFixture := o.Namespace == metav1.NamespaceSystem && isFixture(o)
	isNodeSetup := o.Resource == nodes && r.Author == "kube-controller-manager"
	if isNew && !isPerson(e.User) && (isSystemFixture || isNodeSetup) {
		return
	}
	b.identify(&r, o)
	b.add(b.streamOf(o, writes), &r)
}

// editRecord compares the two versions of the object. ok is false if they differ only in their status or bookkeeping. If the
// comparison fails, the edit still gets a record, but no fields.
func editRecord(e fsm.Event) (r record, fields []holtapi.ChangedField, ok bool) {
	fields, err := editedFields(e)
	switch {
	case err != nil:
		fields = nil
		r.Type = holtapi.ChangeEdited
		r.Summary = "changed; the versions cannot be compared" // the error may quote a value
	case len(fields) == 0:
		return r, nil, false
	default:
		r.Type, r.Summary = summarize(e.Object.Key, fields)
	}
	by := writer(e.Prev.Value.GetManagedFields(), e.Object.Value.GetManagedFields(), r.Type)
	r.Author = by.Manager
	r.User = e.User
	if by.Time != nil {
		r.Time = by.Time.Time
	}
	return r, fields, true
}

// editedFields returns the fields in which the intent of the event's object differs from that of its previous version.
func editedFields(e fsm.Event) ([]holtapi.ChangedField, error) {
	before, err := intent(e.Prev.Value)
	if err != nil {
		return nil, err
	}
	after, err := intent(e.Object.Value)
	if err != nil {
		return nil, err
	}
	fields, err := diff.Fields(before, after, e.Object.Resource == "secrets")
	if isComposeService(e.Prev.Value) || isComposeService(e.Object.Value) {
		hide(fields, composepod.MayHoldVariable)
	}
	if e.Object.Resource == "configmaps" {
		hide(fields, isBinaryData)
	}
	return fields, err
}

// intent returns the JSON of an object without its status and the bookkeeping of controllers.
func intent(v fsm.Value) (data []byte, err error) {
	if kinds.Compressed(v) {
		if v, err = kinds.WholeDefinition(v); err != nil {
			return nil, err
		}
	}
	meta := metav1.ObjectMeta{Labels: v.GetLabels(), Annotations: annotationsOf(v)}
	if custom, ok := v.(*kinds.CustomObject); ok {
		content := maps.Clone(custom.Content())
		content["metadata"] = meta
		content["status"] = nil
		return json.Marshal(content)
	}
	shallow := reflect.New(reflect.TypeOf(v).Elem())
	shallow.Elem().Set(reflect.ValueOf(v).Elem())
	shallow.Elem().FieldByName("ObjectMeta").Set(reflect.ValueOf(meta))
	if status := shallow.Elem().FieldByName("Status"); status.IsValid() {
		status.SetZero()
	}
	switch o := shallow.Interface().(type) {
	case *corev1.Node:
		o.Spec.PodCIDR = ""
		o.Spec.PodCIDRs = nil
		o.Spec.Taints = slices.DeleteFunc(slices.Clone(o.Spec.Taints), func(t corev1.Taint) bool {
			return strings.HasPrefix(t.Key, "node.kubernetes.io/") && t.Key != corev1.TaintNodeOutOfService // they mirror conditions
		})
	case *rbacv1.ClusterRole:
		if o.AggregationRule != nil {
			o.Rules = nil
		}
	}
	return json.Marshal(shallow.Interface())
}

// routineAnnotations are prefixes of the annotations that programs keep for themselves.
var routineAnnotations = []string{corev1.LastAppliedConfigAnnotation, "deployment.kubernetes.io/", "deprecated.daemonset.template.generation",
	"control-plane.alpha.kubernetes.io/leader", "pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/storage-provisioner",
	volumebackup.StatusAnnotation}

func annotationsOf(v fsm.Value) map[string]string {
	_, isNode := v.(*corev1.Node)
	_, isVolume := v.(*corev1.PersistentVolume)
	kept := maps.Clone(v.GetAnnotations())
	maps.DeleteFunc(kept, func(key, _ string) bool {
		return (isNode || isVolume) && strings.Contains(key, "holt.dev/") || // the agent's reports
			slices.ContainsFunc(routineAnnotations, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	})
	return kept
}
