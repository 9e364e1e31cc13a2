package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// RevokedPrefix begins the names of the Secrets in kube-system that revoke certificates.
const RevokedPrefix = "holt-revoked-"

var errRevoked = errors.New("the certificate's name is revoked")

// RevocationKey names the Secret whose existence revokes all certificates of a user name. It counts by name, because an
// agent can get further serial numbers by renewing.
func RevocationKey(user string) fsm.Key {
	sum := sha256.Sum256([]byte(user))
	return fsm.Key{Resource: "secrets", Namespace: metav1.NamespaceSystem, Name: RevokedPrefix + hex.EncodeToString(sum[:16])}
}

// Revoked reports whether the certificates of a user name are revoked.
func Revoked(v fsm.View, user string) bool {
	_, found := v.Get(RevocationKey(user))
	return found
}
