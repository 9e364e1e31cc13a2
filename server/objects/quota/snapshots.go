package quota

import (
	"math"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// CountsSnapshots reports whether the volume snapshots of Holt's driver count against the quota. They are in no scope.
func CountsSnapshots(spec *corev1.ResourceQuotaSpec) bool {
	_, limited := spec.Hard[corev1.ResourceRequestsStorage]
	scoped := len(spec.Scopes) > 0 || spec.ScopeSelector != nil && len(spec.ScopeSelector.MatchExpressions) > 0
	return limited && !scoped
}

// SnapshotCharge returns what the namespace's volume snapshots count against a quota, in addition to the Charge of its objects.
// A snapshot has no size of its own, so it counts from the moment that a node reserves space for it.
func SnapshotCharge(v fsm.View, spec *corev1.ResourceQuotaSpec, namespace string) corev1.ResourceList {
	if !CountsSnapshots(spec) {
		return nil
	}
	bytes := volumeutil.SnapshotBytes(v, namespace)
	if bytes == 0 {
		return nil
	}
	return corev1.ResourceList{corev1.ResourceRequestsStorage: *resource.NewQuantity(bytes, resource.BinarySI)}
}

// StorageLeft returns the bytes that the namespace's quotas leave for new volume snapshots, and the name of the quota that leaves
// the least. Without such a quota, it returns the largest int64.
func StorageLeft(v fsm.View, namespace string) (bytes int64, quotaName string) {
	bytes = math.MaxInt64
	for o := range v.List("resourcequotas", namespace) {
		spec := &o.Value.(*corev1.ResourceQuota).Spec
		if !CountsSnapshots(spec) {
			continue
		}
		rest := spec.Hard.DeepCopy()
		Sub(rest, SnapshotCharge(v, spec, namespace))
		for claim := range v.List(claimsResource, namespace) {
			Sub(rest, Charge(v, spec, claimsResource, claim.Value, time.Time{}))
		}
		left := rest[corev1.ResourceRequestsStorage]
		if left.Sign() < 0 {
			return 0, o.Name
		}
		if left.CmpInt64(bytes) < 0 {
			bytes = left.Value()
			quotaName = o.Name
		}
	}
	return bytes, quotaName
}
