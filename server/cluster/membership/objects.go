package membership

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/pki"
)

// Where the join tokens are.
const (
	Namespace   = metav1.NamespaceSystem
	tokenPrefix = "holt-token-"

	typeToken corev1.SecretType = "holt.dev/join-token"

	keyRole    = "role"
	keyHash    = "sha256"
	keyExpires = "expires"
)

// IsToken reports whether the Secret is a join token.
func IsToken(s *corev1.Secret) bool {
	return s.Type == typeToken && strings.HasPrefix(s.Name, tokenPrefix)
}

// TokenSecret is the object that keeps a join token. A zero expiry means never.
func TokenSecret(t pki.Token, expires time.Time) *corev1.Secret {
	data := map[string][]byte{keyRole: []byte(t.Role), keyHash: []byte(t.SecretHash())}
	if !expires.IsZero() {
		data[keyExpires] = []byte(expires.UTC().Format(time.RFC3339))
	}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: Namespace, Name: tokenPrefix + t.ID},
		Type:       typeToken,
		Data:       data,
	}
}
