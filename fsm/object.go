package fsm

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Value is a decoded API object.
type Value interface {
	runtime.Object
	metav1.Object
}

// Key names one object. Resource is the group resource, for example "pods" or "deployments.apps"; Namespace is
// empty for a cluster-scoped object.
type Key struct {
	Resource  string
	Namespace string
	Name      string
}

func (k Key) String() string {
	if k.Namespace == "" {
		return k.Resource + "/" + k.Name
	}
	return k.Resource + "/" + k.Namespace + "/" + k.Name
}

// Object is one object at one revision. It is immutable and shared: neither Raw nor Value may be changed.
type Object struct {
	Key
	// Revision is the number of the object's last change.
	Revision uint64
	// Raw is the encoding that the command carried. It holds no resource version.
	Raw []byte
	// Value is Raw decoded, with its resource version set to Revision.
	Value Value

	encoded encoded
}

// An object's estimated memory is objectOverhead plus footprintFactor times its encoded size. The factor was measured on pods
// of 1.5 KB, which take 6.5 KB. The estimate also decides when the state is full, so changing these numbers needs a new
// version of the command format.
const (
	objectOverhead  = 1024
	footprintFactor = 4
)

// footprint estimates the object's memory in bytes, without its cached encodings. It is 0 for nil.
func (o *Object) footprint() int64 {
	if o == nil {
		return 0
	}
	return objectOverhead + footprintFactor*int64(len(o.Raw))
}

// Encoded returns the result of encode for the object. Every call must pass the same function, because the store caches the
// bytes and calls encode only on a cache miss. A full cache drops the encodings that have not been used recently. Every
// get, list and watch shares the bytes, so they must not be modified.
func (o *Object) Encoded(encode func(Value) ([]byte, error)) ([]byte, error) {
	return o.encoded.get(o.Value, encode)
}
