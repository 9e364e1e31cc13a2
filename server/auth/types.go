package auth

import "github.com/holt-project/holt/internal/pki"

// User is the authenticated identity behind a request. It is not changed after authentication.
type User struct {
	Name   string
	UID    string
	Groups []string
	// Extra holds additional information from the authenticator.
	Extra map[string][]string
	// Trusted means that the client itself presented the certificate of an administrator or a server. Only such a user can
	// access the cluster's own keys. Privileged is not enough, because a role can allow impersonating the privileged
	// groups.
	Trusted bool
}

// In reports whether the user is a member of group.
func (u User) In(group string) bool {
	for _, g := range u.Groups {
		if g == group {
			return true
		}
	}
	return false
}

// Privileged reports whether the user may do everything that a role can allow, whatever the rules say.
func (u User) Privileged() bool { return u.In(AdminGroup) || u.In(ServersGroup) }

// The groups and names that the API itself knows.
const (
	// ServersGroup holds the cluster's servers. Only they may say on whose behalf a forwarded request is made.
	ServersGroup = pki.ServersGroup
	// ExtraNodeName is the key in a User's Extra for the node of a service account token.
	ExtraNodeName = "authentication.kubernetes.io/node-name"
	// Anonymous is the user of a request that carries no identity.
	Anonymous = "system:anonymous"
)

// Attributes are what an authorization decision may depend on, as Kubernetes' RequestInfo names them.
type Attributes struct {
	User User
	// Verb is the API verb ("list", "deletecollection") or, for a non-resource path, the lowercase HTTP method.
	Verb        string
	Namespace   string
	Group       string
	Version     string
	Resource    string
	Subresource string
	Name        string
	// Fields is the field selector of a list or watch, as the client wrote it.
	Fields string
	// Path is the request's path. It is used only when ResourceRequest is false.
	Path            string
	ResourceRequest bool
}
