package join

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/pki"
)

// Member is a node that has joined, as its flags describe it.
type Member struct {
	// Role is "server" or "agent". Prefix followed by Name is the user name in the node's certificate.
	Role, Prefix, Name string
}

// Owns fails if the data directory belongs to another node, or if the token belongs to another cluster. Otherwise the other
// nodes would reject this one, or it would serve the wrong cluster. A node that has joined needs no token, so a malformed
// token is ignored here and only reported when it is used.
func (m Member) Owns(id pki.Identity, dataDir, token string) error {
	cert, err := pki.ParseCertificate(id.CertPEM)
	if err != nil {
		return fmt.Errorf("the %s's certificate: %w", m.Role, err)
	}
	if name := strings.TrimPrefix(cert.Subject.CommonName, m.Prefix); name != m.Name {
		return fmt.Errorf("the data directory %s belongs to the %s %s, not %s: start it with --name %s, or choose another directory with --data-dir",
			dataDir, m.Role, name, m.Name, name)
	}
	return sameCluster(id, dataDir, token)
}

// ErrOtherCluster says that a token names a CA that the node has never known.
var ErrOtherCluster = errors.New("belongs to another cluster, not the one that issued the token")

// sameCluster accepts a token of a replaced CA, because configuration files keep their token.
func sameCluster(id pki.Identity, dataDir, token string) error {
	if t, err := pki.ParseToken(token); err == nil && id.Trust().Find(t.Fingerprint) == nil {
		return fmt.Errorf("the data directory %s %w: choose another directory with "+
			"--data-dir, or start without the token to stay in the current cluster", dataDir, ErrOtherCluster)
	}
	return nil
}

// KnowsCluster reports whether one of the servers claims that its cluster began with the same CA as the cluster of id.
// The claim is not verified.
func KnowsCluster(ctx context.Context, servers []string, id pki.Identity) bool {
	return slices.ContainsFunc(servers, func(server string) bool {
		_, err := fetchAuthority(ctx, server, id.Trust().ClusterID())
		return err == nil
	})
}

// IsOwnToken reports whether one of the servers claims to know both the first CA of the cluster of id and the token's CA. A
// node that has missed a rotation cannot tell that from its own CAs. The claim is not verified.
func IsOwnToken(ctx context.Context, servers []string, id pki.Identity, token pki.Token) bool {
	return slices.ContainsFunc(servers, func(server string) bool {
		_, err := fetchAuthority(ctx, server, token.Fingerprint)
		return err == nil && KnowsCluster(ctx, []string{server}, id)
	})
}
