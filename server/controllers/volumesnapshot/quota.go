package volumesnapshot

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/quota"
)

// storageQuotas tracks what the ResourceQuotas leave to the plans of one view. The zero value is ready.
type storageQuotas struct {
	revision uint64
	left     map[string]*storageLeft // by namespace
}

type storageLeft struct {
	bytes int64
	quota string
}

// take counts a new volume snapshot against the namespace's quotas, or returns an error for users if it does not fit.
func (q *storageQuotas) take(v fsm.View, namespace string, bytes int64) error {
	if q.left == nil || q.revision != v.Revision() {
		q.revision = v.Revision()
		q.left = map[string]*storageLeft{}
	}
	left := q.left[namespace]
	if left == nil {
		left = &storageLeft{}
		left.bytes, left.quota = quota.StorageLeft(v, namespace)
		q.left[namespace] = left
	}
	if bytes > left.bytes {
		return fmt.Errorf("the snapshot needs %s, but ResourceQuota %s has only %s of requests.storage left; "+
			"delete volumes or volume snapshots that you no longer need, or ask the cluster's operator to raise the quota",
			resource.NewQuantity(bytes, resource.BinarySI), left.quota, resource.NewQuantity(left.bytes, resource.BinarySI))
	}
	left.bytes -= bytes
	return nil
}
