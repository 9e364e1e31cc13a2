package credentials

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
)

// RevokeCertificates makes the servers reject all certificates of a user name. It may be repeated.
func RevokeCertificates(ctx context.Context, c *client.Client, user string) error {
	key := usernames.RevocationSecret(user)
	err := c.Create(ctx, secrets, &corev1.Secret{Type: "holt.dev/revoked",
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name, Annotations: map[string]string{"holt.dev/user": user}}})
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// CheckNotRevoked fails if the user name is revoked, or if the lookup fails. The exception is Forbidden: a caller who may not
// read Secrets gets nil, even for a revoked name.
func CheckNotRevoked(ctx context.Context, c *client.Client, user string) error {
	key := usernames.RevocationSecret(user)
	err := c.Get(ctx, secrets, key.Namespace, key.Name, &corev1.Secret{})
	switch {
	case err == nil:
		return fmt.Errorf("the certificates for the user %q have been revoked: choose another name", user)
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err): // a user may issue certificates without the right to read Secrets
		return nil
	}
	return err
}
