package tokens

import (
	"reflect"
	"slices"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
)

// dataNext is set in the Secret while the ring's last key is new and does not sign yet.
const dataNext = "next"

// AddKey appends a key that verifies and does not sign yet. data is the content of the Secret. AddKey, UseNewKey and
// DropOldKeys may be repeated.
func AddKey(data map[string][]byte) error {
	if data[dataNext] != nil {
		return nil
	}
	key, err := NewKey()
	if err != nil {
		return err
	}
	if err := changeRing(data, func(r Ring) Ring { return append(r, key) }); err != nil {
		return err
	}
	data[dataNext] = []byte(key.ID)
	return nil
}

// UseNewKey makes the key from AddKey the signing key.
func UseNewKey(data map[string][]byte) error {
	if data[dataNext] == nil {
		return nil
	}
	delete(data, dataNext)
	return changeRing(data, func(r Ring) Ring { return slices.Concat(r[len(r)-1:], r[:len(r)-1]) })
}

// DropOldKeys keeps only the key that signs.
func DropOldKeys(data map[string][]byte) error {
	return changeRing(data, func(r Ring) Ring { return r[:1] })
}

func changeRing(data map[string][]byte, change func(Ring) Ring) error {
	ring, err := ParseRing(data[dataKeys])
	if err != nil {
		return err
	}
	data[dataKeys], err = change(ring).PEM()
	return err
}

// Outdated reports whether the token in a Secret must be replaced because of a rotation. That is so if its key is about to
// be dropped, or if it was issued for this very Secret and account with a key that the cluster does not have. A restore
// brings such tokens back. Any other value stays, as in Kubernetes, so a token that was overwritten to disable it is not
// replaced.
//
// The claims of a token with an unknown key cannot be verified. Forging them gains nothing, because a user who can write the
// Secret also gets a new token by removing the old one.
func (a *Authority) Outdated(v fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret) (bool, error) {
	keys, err := a.keys.of(v)
	if err != nil {
		return false, err
	}
	token := string(secret.Data[corev1.ServiceAccountTokenKey])
	if _, err := keys.ring[1:].verify(token); err == nil {
		return true, nil
	}
	keyID, claimed, ok := parseUnverified(token)
	if !ok {
		return false, nil
	}
	_, known := keys.ring.find(keyID)
	return !known && reflect.DeepEqual(claimed, legacyClaims(sa, secret)), nil
}

// parseUnverified returns a token's key ID and claims without checking its signature. ok is false unless the token has the
// format of this package.
func parseUnverified(token string) (keyID string, c claims, ok bool) {
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{algorithm})
	if err != nil {
		return "", claims{}, false
	}
	if err := parsed.UnsafeClaimsWithoutVerification(&c); err != nil {
		return "", claims{}, false
	}
	return parsed.Headers[0].KeyID, c, true
}
