package credentials

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/pki"
)

var secrets = corev1.SchemeGroupVersion.WithResource("secrets")

// TokenInfo describes a join token without its secret.
type TokenInfo struct {
	ID      string    `json:"id"`
	Role    string    `json:"role"`
	Created time.Time `json:"created"`
	// Expires is in RFC 3339, or empty for never.
	Expires string `json:"expires,omitempty"`
	Expired bool   `json:"expired"`
}

// ListTokens returns the join tokens, the oldest first.
func ListTokens(ctx context.Context, c *client.Client) ([]TokenInfo, error) {
	var list corev1.SecretList
	err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(secrets, jointoken.Namespace, "", ""),
		Query: "fieldSelector=" + url.QueryEscape("type="+string(jointoken.SecretType))}, &list)
	if err != nil {
		return nil, err
	}
	tokens := []TokenInfo{}
	for _, s := range list.Items {
		if id, ok := strings.CutPrefix(s.Name, jointoken.NamePrefix); ok {
			tokens = append(tokens, TokenInfo{
				ID:      id,
				Role:    string(s.Data[jointoken.KeyRole]),
				Created: s.CreationTimestamp.UTC(),
				Expires: string(s.Data[jointoken.KeyExpires]),
				Expired: jointoken.Expired(&s, time.Now()),
			})
		}
	}
	slices.SortStableFunc(tokens, func(a, b TokenInfo) int { return a.Created.Compare(b.Created) })
	return tokens, nil
}

// RevokeToken deletes a join token, given whole or by its ID, and returns the ID. Errors do not repeat the argument,
// which may be a mistyped secret.
func RevokeToken(ctx context.Context, c *client.Client, idOrToken string) (string, error) {
	id := idOrToken
	// An argument that does not parse as a token is taken for an ID.
	if t, err := pki.ParseToken(idOrToken); err == nil {
		id = t.ID
	}
	tokens, err := ListTokens(ctx, c)
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(tokens, func(t TokenInfo) bool { return t.ID == id }) {
		return "", errors.New("the cluster has no such token: see holt token list")
	}
	name := jointoken.NamePrefix + id
	err = c.Delete(ctx, secrets, jointoken.Namespace, name, metav1.DeleteOptions{})
	// Check that the Secret is gone, because a finalizer would keep it. NotFound from either call means success.
	if err == nil {
		err = c.Get(ctx, secrets, jointoken.Namespace, name, &corev1.Secret{})
	}
	switch {
	case apierrors.IsNotFound(err):
		return id, nil
	case err == nil:
		return "", fmt.Errorf("the token is still valid, because finalizers block the deletion of its Secret %s/%s: remove the finalizers", jointoken.Namespace, name)
	}
	return "", err
}
