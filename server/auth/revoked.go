package auth

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/pki"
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

// NameTaken is the text of the refusal for a machine that wants the name of another machine's Node.
func NameTaken(node string) string {
	return fmt.Sprintf("the name %s belongs to another machine: choose another with --name, or if that machine is gone for "+
		"good, run: kubectl delete node %[1]s", node)
}

// Refusal returns why a verified certificate counts no more, or nil. Servers and administrators cannot be revoked, because
// they have the CA's key.
func Refusal(v fsm.View, clusterID string, cert *x509.Certificate) error {
	user := FromCertificate(cert)
	if !user.Privileged() && Revoked(v, user.Name) {
		return errRevoked
	}
	name, ok := user.NodeName()
	if !ok {
		return nil
	}
	if node, ok := v.Get(fsm.Key{Resource: "nodes", Name: name}); ok {
		if holder := node.Value.GetAnnotations()[pki.MachineAnnotation]; pki.OfCluster(holder, clusterID) && holder != pki.MachineID(cert) {
			return apierrors.NewUnauthorized(NameTaken(name))
		}
	}
	return nil
}
