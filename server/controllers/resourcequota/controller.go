package resourcequota

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/quota"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const resource = "resourcequotas"

// New returns the controller. namespaced are the store's names of all kinds of objects that live in namespaces.
func New(namespaced []string) controllers.Controller {
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{}
	for _, kind := range namespaced {
		watches[kind] = counting
	}
	watches[resource] = func(v fsm.View, o *fsm.Object) []fsm.Key { return append(counting(v, o), o.Key) }
	watches[quota.DeviceClasses] = func(v fsm.View, _ *fsm.Object) []fsm.Key { return limiting(v, "", quota.ResourceClaims) }
	watches[volumeutil.Classes] = func(v fsm.View, _ *fsm.Object) []fsm.Key { return limiting(v, "", volumeutil.Claims) }
	watches[copies.Store] = ofRecord
	return controllers.Controller{Name: "resourcequota-controller", Watches: watches, Plan: plan}
}

// ofRecord returns the quotas that a volume snapshot's record may count against. Its namespace is unknown once the snapshot
// has been deleted, so these are the quotas of all namespaces.
func ofRecord(v fsm.View, o *fsm.Object) []fsm.Key {
	if !o.Value.(*copies.VolumeCopies).Spec.Snapshot {
		return nil
	}
	return limiting(v, "", volumeutil.Claims)
}

// counting returns the quotas that objects like o count against.
func counting(v fsm.View, o *fsm.Object) []fsm.Key {
	if o.Namespace == "" { // a cluster-scoped custom object
		return nil
	}
	keys := limiting(v, o.Namespace, o.Resource)
	if o.Resource == volumeutil.Snapshots {
		keys = append(keys, limiting(v, o.Namespace, volumeutil.Claims)...)
	}
	return keys
}

// limiting returns the quotas that limit a kind: those of all namespaces if namespace is empty.
func limiting(v fsm.View, namespace, kind string) (keys []fsm.Key) {
	for q := range v.List(resource, namespace) {
		if len(quota.Limits(&q.Value.(*corev1.ResourceQuota).Spec, kind)) > 0 {
			keys = append(keys, q.Key)
		}
	}
	return keys
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	q := stored.Value.(*corev1.ResourceQuota)
	want := corev1.ResourceQuotaStatus{Hard: q.Spec.Hard.DeepCopy(), Used: quota.Zero(q.Spec.Hard)}
	for _, kind := range quota.Resources(&q.Spec) {
		for o := range v.List(kind, q.Namespace) {
			quota.Add(want.Used, quota.Charge(v, &q.Spec, kind, o.Value, now))
			if at, expires := quota.Expires(o.Value); expires && !now.After(at) {
				p.At(at.Add(time.Nanosecond))
			}
		}
	}
	quota.Add(want.Used, quota.SnapshotCharge(v, &q.Spec, q.Namespace))
	if !equality.Semantic.DeepEqual(q.Status, want) {
		next := q.DeepCopy()
		next.Status = want
		p.UpdateStatus(resource, next)
	}
	return p
}
