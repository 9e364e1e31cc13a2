package jointoken

import (
	"crypto/subtle"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/pki"
)

// The location and format of the Secrets that hold join tokens.
const (
	Namespace  = metav1.NamespaceSystem
	NamePrefix = "holt-token-"

	SecretType corev1.SecretType = "holt.dev/join-token"

	KeyRole    = "role"
	KeyHash    = "sha256"
	KeyExpires = "expires"
)

// IsToken reports whether the Secret is a join token.
func IsToken(s *corev1.Secret) bool {
	return s.Type == SecretType && strings.HasPrefix(s.Name, NamePrefix)
}

// Secret returns the Secret that stores a join token. With a zero expiry, the token never expires.
func Secret(t pki.Token, expires time.Time) *corev1.Secret {
	data := map[string][]byte{KeyRole: []byte(t.Role), KeyHash: []byte(t.SecretHash())}
	if !expires.IsZero() {
		data[KeyExpires] = []byte(expires.UTC().Format(time.RFC3339))
	}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: Namespace, Name: NamePrefix + t.ID},
		Type:       SecretType,
		Data:       data,
	}
}

// Matches reports whether the Secret is a join token with the same secret as t.
func Matches(s *corev1.Secret, t pki.Token) bool {
	return IsToken(s) && subtle.ConstantTimeCompare([]byte(t.SecretHash()), s.Data[KeyHash]) == 1
}

// Expired reports whether the token has expired. An expiry that cannot be parsed counts as expired.
func Expired(token *corev1.Secret, now time.Time) bool {
	text := string(token.Data[KeyExpires])
	t, err := time.Parse(time.RFC3339, text)
	return text != "" && (err != nil || !now.Before(t))
}
