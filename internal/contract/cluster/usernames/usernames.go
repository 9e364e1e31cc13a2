package usernames

import (
	"crypto/sha256"
	"encoding/hex"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// AdminUser is the name in admin.kubeconfig.
	AdminUser = "admin"
	// NodePrefix begins the user names of agents. The node's name follows.
	NodePrefix = "system:node:"
	// ServerPrefix begins the user names of servers.
	ServerPrefix = "system:holt:server:"
)

// RevokedPrefix begins the names of the Secrets in kube-system that revoke certificates.
const RevokedPrefix = "holt-revoked-"

// RevocationSecret returns the name of the Secret whose existence revokes all certificates of a user. Revocation goes by
// user name rather than by serial number, because an agent can get a new serial number by renewing.
func RevocationSecret(user string) types.NamespacedName {
	sum := sha256.Sum256([]byte(user))
	return types.NamespacedName{Namespace: metav1.NamespaceSystem, Name: RevokedPrefix + hex.EncodeToString(sum[:16])}
}
