package volume

import (
	"context"
	"errors"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// volumeTypes lists the types that this node can mount. A new type is a file with its volumeType, and a line here.
var volumeTypes = []*volumeType{
	&emptyDirType,
	&hostPathType,
	&configMapType,
	&secretType,
	&downwardAPIType,
	&projectedType,
	&imageType,
	&claimType,
	&ephemeralType,
	&nfsType,
	&csiType,
}

// volumeType holds everything that differs between volume types. name, plugin, is and setUp are required.
type volumeType struct {
	// name is the type's field in a pod's volume, and plugin the kubelet's name for the type.
	name, plugin string
	// external types depend on a server, a driver or a device. Their setUp is made by inJob.
	external bool
	// is reports whether a volume has this type. The other functions get only such volumes.
	is    func(*corev1.Volume) bool
	setUp setUpFunc
	// usable reports whether containers can use the place after a repeated setUp has failed. Nil means that they can.
	usable func(place string) bool
	// readOnly, onDisk and unsupported implement the exported functions of the same names. Nil means false or "".
	readOnly, onDisk func(*corev1.Volume) bool
	unsupported      func(*corev1.Volume) string
}

// setUpFunc creates or updates a volume, and must be safe to repeat. It returns the path that containers mount, even if it
// fails, and when to call it again (zero means never). If the path is in the kubelet's layout, it is unmounted when the pod
// is removed.
type setUpFunc func(context.Context, request) (place string, next time.Time, err error)

// request names the volume to set up.
type request struct {
	set    *Set
	pod    *corev1.Pod
	volume *corev1.Volume
	kind   *volumeType
	entry  string // the volume's entry in the set's directory; it may not exist yet
	fields Fields
	// sharedAfter allows reads of the Cache that began after it. The zero time allows no cached read.
	sharedAfter time.Time
}

// unknownType stands for all types that are not in the table.
var unknownType = volumeType{
	plugin: "unsupported",
	setUp: func(_ context.Context, r request) (string, time.Time, error) {
		return r.entry, time.Time{}, errors.New("this node does not support the volume's type")
	},
	unsupported: func(*corev1.Volume) string {
		var names []string
		for _, t := range volumeTypes {
			names = append(names, t.name)
		}
		return "it is of a type that this node cannot mount; it can mount " + strings.Join(names, ", ")
	},
}

func typeOf(v *corev1.Volume) *volumeType {
	for _, t := range volumeTypes {
		if t.is(v) {
			return t
		}
	}
	return &unknownType
}

func always(*corev1.Volume) bool { return true }

// ReadOnly reports whether containers never write to the volume, whatever they ask for.
func ReadOnly(v *corev1.Volume) bool {
	t := typeOf(v)
	return t.readOnly != nil && t.readOnly(v)
}

// External reports whether a server, a driver or an administrator decides the flags of the volume's mount.
func External(v *corev1.Volume) bool { return typeOf(v).external }

// OnDisk reports whether the volume counts towards the pod's ephemeral storage.
func OnDisk(v *corev1.Volume) bool {
	t := typeOf(v)
	return t.onDisk != nil && t.onDisk(v)
}

// Unsupported says why this node cannot mount the volume. It is empty if the node can.
func Unsupported(v *corev1.Volume) string {
	if t := typeOf(v); t.unsupported != nil {
		return t.unsupported(v)
	}
	return ""
}
