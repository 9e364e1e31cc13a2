package gateway

import (
	"errors"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	services   = "services"
	secrets    = "secrets"
	configMaps = "configmaps"
	namespaces = "namespaces"
)

func keyOf(resource string, name types.NamespacedName) fsm.Key {
	return fsm.Key{Resource: resource, Namespace: name.Namespace, Name: name.Name}
}

func nameOf(o fsm.Value) types.NamespacedName {
	return types.NamespacedName{Namespace: o.GetNamespace(), Name: o.GetName()}
}

// lookup implements gateway.Lookup on a view, and records the keys that it reads.
type lookup struct {
	view fsm.View
	read map[fsm.Key]bool
	// checked holds the result of validating each TLS Secret, and lastChecked holds the results from the previous plan.
	// If checked is nil, every Secret counts as valid.
	checked, lastChecked map[*corev1.Secret]error
}

func newLookup(v fsm.View) *lookup { return &lookup{view: v, read: map[fsm.Key]bool{}} }

func get[T fsm.Value](l *lookup, key fsm.Key) (obj T) {
	l.read[key] = true
	if o, ok := l.view.Get(key); ok {
		obj = o.Value.(T)
	}
	return obj
}

func (l *lookup) Namespace(name string) *corev1.Namespace {
	return get[*corev1.Namespace](l, fsm.Key{Resource: namespaces, Name: name})
}

func (l *lookup) Service(name types.NamespacedName) *corev1.Service {
	return get[*corev1.Service](l, keyOf(services, name))
}

func (l *lookup) ConfigMap(name types.NamespacedName) *corev1.ConfigMap {
	return get[*corev1.ConfigMap](l, keyOf(configMaps, name))
}

// Certificate returns why a TLS Secret cannot be used, or nil. A Secret that has not changed since the previous plan gets
// the same result without being parsed again. If l.checked is nil, it checks nothing and returns nil.
func (l *lookup) Certificate(name types.NamespacedName) error {
	l.read[keyOf(secrets, name)] = true
	s := sitefeed.Secret(l.view, name.Namespace, name.Name)
	switch {
	case l.checked == nil:
		return nil
	case s == nil:
		return errors.New("it does not exist, or is reserved for the cluster's own credentials")
	}
	err, known := l.lastChecked[s]
	if !known {
		_, err = routing.KeyPair(s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey])
	}
	l.checked[s] = err
	return err
}
