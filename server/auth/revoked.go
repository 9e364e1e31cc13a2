package auth

import (
	"crypto/x509"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/pki"
)

var errRevoked = errors.New("the certificate's name is revoked")

// RevocationKey is the key of the Secret whose existence revokes all certificates of a user name.
func RevocationKey(user string) fsm.Key {
	secret := usernames.RevocationSecret(user)
	return fsm.Key{Resource: "secrets", Namespace: secret.Namespace, Name: secret.Name}
}

// Revoked reports whether the certificates of a user name are revoked.
func Revoked(v fsm.View, user string) bool {
	_, found := v.Get(RevocationKey(user))
	return found
}

// NameTaken returns the error message for a machine that tries to use the name of another machine's Node.
func NameTaken(node string) string {
	return fmt.Sprintf("the name %s belongs to another machine: choose another with --name, or if that machine is gone for "+
		"good, run: kubectl delete node %[1]s", node)
}

// Refusal returns the reason why a verified certificate is not accepted, or nil if it is. Servers and administrators cannot
// be revoked, because they have the CA's key.
func Refusal(v fsm.View, clusterID string, cert *x509.Certificate) error {
	user := FromCertificate(cert)
	if !user.Privileged() && Revoked(v, user.Name) {
		return errRevoked
	}
	name, ok := user.NodeName()
	if !ok {
		return nil
	}
	node, ok := v.Get(fsm.Key{Resource: "nodes", Name: name})
	if !ok {
		return nil
	}
	holder := node.Value.GetAnnotations()[pki.MachineAnnotation]
	if pki.OfCluster(holder, clusterID) && holder != pki.MachineID(cert) {
		return apierrors.NewUnauthorized(NameTaken(name))
	}
	return nil
}
