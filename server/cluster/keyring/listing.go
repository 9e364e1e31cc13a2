package keyring

import (
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
)

// The Secret that lists the keys.
const (
	namespace = metav1.NamespaceSystem
	name      = "holt-keyring"
	dataKeys  = "keys"
	// dataRecovery holds the servers' half of the recovery key. A leader of v0.4.0 removes it with its next change of the listing,
	// so no key is taken to be sealed after a downgrade.
	dataRecovery = "recovery"

	typeKeyring corev1.SecretType = "holt.dev/keyring"
)

var secretKey = fsm.Key{Resource: "secrets", Namespace: namespace, Name: name}

// ListingOf lists the keys of a ring.
func ListingOf(ring encryption.Ring) holtapi.KeyListing {
	var l holtapi.KeyListing
	for _, k := range ring.Keys() {
		l = append(l, holtapi.KeyEntry{ID: k.ID, Created: k.Created})
	}
	return l
}

// Listed returns the cluster's keys as the state lists them.
func Listed(v fsm.View) holtapi.KeyListing { return load(v).KeyListing }

func (l listed) has(id string) bool { return slices.Contains(l.IDs(), id) }

// Secret is the object that keeps the listing of a cluster without a recovery key.
func Secret(l holtapi.KeyListing) (*corev1.Secret, error) { return SecretWith(l, nil) }

// SecretWith is the object that keeps the listing and the recovery key, which may be nil.
func SecretWith(l holtapi.KeyListing, recovery *recoverykey.Recipient) (*corev1.Secret, error) {
	keys, err := json.Marshal(l)
	data := map[string][]byte{dataKeys: keys}
	if err == nil && recovery != nil {
		data[dataRecovery], err = json.Marshal(recovery)
	}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Type:       typeKeyring,
		Data:       data,
	}, err
}

// listed is the listing as it is in the state.
type listed struct {
	holtapi.KeyListing
	secret   *corev1.Secret // nil if there is none yet
	revision uint64
	recovery *recoverykey.Recipient // nil if there is none
}

// load reads the listing from the state. A listing that cannot be decoded counts as empty.
func load(v fsm.View) listed {
	o, ok := v.Get(secretKey)
	if !ok {
		return listed{}
	}
	l := listed{secret: o.Value.(*corev1.Secret), revision: o.Revision}
	if err := json.Unmarshal(l.secret.Data[dataKeys], &l.KeyListing); err != nil {
		l.KeyListing = nil
	}
	if err := json.Unmarshal(l.secret.Data[dataRecovery], &l.recovery); err != nil {
		l.recovery = nil
	}
	return l
}

// op returns the update that replaces the listing, unless it has changed meanwhile.
func (l listed) op(next holtapi.KeyListing, encode func(fsm.Value) ([]byte, error)) (fsm.Op, error) {
	if l.secret == nil {
		return fsm.Op{}, fmt.Errorf("%w: the Secret %s/%s does not exist yet", ErrUnavailable, namespace, name)
	}
	fresh, err := SecretWith(next, l.recovery)
	if err != nil {
		return fsm.Op{}, err
	}
	secret := l.secret.DeepCopy()
	secret.Data = fresh.Data
	raw, err := encode(secret)
	if err != nil {
		return fsm.Op{}, err
	}
	return fsm.Op{Verb: fsm.Update, Resource: secretKey.Resource, Namespace: namespace, Name: name,
		IfRevision: l.revision, Raw: raw}, nil
}
