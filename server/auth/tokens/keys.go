package tokens

import (
	"errors"
	"fmt"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// The Secret that holds the keys.
const (
	namespace = metav1.NamespaceSystem
	name      = "holt-service-account-keys"
	dataKeys  = "keys.pem"

	typeKeys corev1.SecretType = "holt.dev/service-account-keys"
)

// SecretKey is the store key of the Secret that holds the signing keys.
var SecretKey = fsm.Key{Resource: "secrets", Namespace: namespace, Name: name}

// ErrNoKeys means that the keys are not in the state yet, because the cluster is still being created.
var ErrNoKeys = errors.New("the cluster has no token signing keys yet")

// Secret returns the object that holds the keys.
func (r Ring) Secret() (*corev1.Secret, error) {
	data, err := r.PEM()
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Type:       typeKeys,
		Data:       map[string][]byte{dataKeys: data},
	}, err
}

// Stored reports whether the state has keys.
func Stored(v fsm.View) bool {
	_, ok := v.Get(SecretKey)
	return ok
}

// Keys reads the keys from the state, and parses them again only when they have changed.
type Keys struct{ last atomic.Pointer[parsed] }

// parsed is the keys of one revision of their Secret.
type parsed struct {
	revision uint64
	ring     Ring
}

// of returns the keys of a state, or ErrNoKeys.
func (k *Keys) of(v fsm.View) (*parsed, error) {
	o, ok := v.Get(SecretKey)
	if !ok {
		return nil, ErrNoKeys
	}
	if last := k.last.Load(); last != nil && last.revision == o.Revision {
		return last, nil
	}
	ring, err := ParseRing(o.Value.(*corev1.Secret).Data[dataKeys])
	if err != nil {
		return nil, fmt.Errorf("secret %s/%s: %w", namespace, name, err)
	}
	next := &parsed{o.Revision, ring}
	k.last.Store(next)
	return next, nil
}
