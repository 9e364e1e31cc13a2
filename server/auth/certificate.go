package auth

import (
	"crypto/x509"
	"net/http"
	"strings"

	"github.com/holt-project/holt/internal/contract/cluster/usernames"
)

// The identities that the cluster's CA signs.
const (
	// AdminGroup may do everything.
	AdminGroup = "system:masters"
	// NodesGroup holds the agents, whose user names are usernames.NodePrefix and the node's name.
	NodesGroup = "system:nodes"

	// AuthenticatedGroup holds everybody who has an identity, UnauthenticatedGroup everybody else.
	AuthenticatedGroup   = "system:authenticated"
	UnauthenticatedGroup = "system:unauthenticated"
	// ServiceAccountPrefix is the prefix of a service account's user name, and is followed by NAMESPACE:NAME. Every service
	// account is in ServiceAccountsGroup, and in the group ServiceAccountsGroup:NAMESPACE.
	ServiceAccountPrefix = "system:serviceaccount:"
	ServiceAccountsGroup = "system:serviceaccounts"
)

// Certificates authenticates by the client certificate, which TLS has verified.
type Certificates struct{}

// Authenticate returns the certificate's user, or the anonymous one if there is no certificate, or it has no name.
func (Certificates) Authenticate(r *http.Request) (User, error) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return User{Name: Anonymous, Groups: []string{UnauthenticatedGroup}}, nil
	}
	user := FromCertificate(r.TLS.VerifiedChains[0][0])
	if user.Name == "" { // between servers, an empty name means that a request is not made on a user's behalf
		return User{Name: Anonymous, Groups: []string{UnauthenticatedGroup}}, nil
	}
	return user, nil
}

// FromCertificate returns the user that a verified certificate stands for.
func FromCertificate(cert *x509.Certificate) User {
	groups := append([]string{AuthenticatedGroup}, cert.Subject.Organization...)
	return User{Name: cert.Subject.CommonName, Groups: groups}
}

// NodeName returns the name of the node whose agent the user is.
func (u User) NodeName() (string, bool) {
	name, ok := strings.CutPrefix(u.Name, usernames.NodePrefix)
	return name, ok && name != "" && u.In(NodesGroup)
}
