package volumeutil

import (
	"slices"

	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/fsm"
)

// The resources of CSI, as the store names them.
const (
	Drivers     = "csidrivers.storage.k8s.io"
	CSINodes    = "csinodes.storage.k8s.io"
	Attachments = "volumeattachments.storage.k8s.io"
)

// Driver returns the CSIDriver, or nil. A driver works without one.
func Driver(v fsm.View, name string) *storagev1.CSIDriver {
	return get[*storagev1.CSIDriver](v, fsm.Key{Resource: Drivers, Name: name})
}

// NodeDriver returns the driver's entry in the node's CSINode, or nil if the driver is not registered on the node.
func NodeDriver(v fsm.View, node, driver string) *storagev1.CSINodeDriver {
	n := get[*storagev1.CSINode](v, fsm.Key{Resource: CSINodes, Name: node})
	if n == nil {
		return nil
	}
	if i := slices.IndexFunc(n.Spec.Drivers, func(d storagev1.CSINodeDriver) bool { return d.Name == driver }); i >= 0 {
		return &n.Spec.Drivers[i]
	}
	return nil
}
