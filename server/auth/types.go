package auth

import "github.com/holt-project/holt/internal/pki"

// User is who made a request, as the authenticator found out. It is a value that is not changed afterwards.
type User struct {
	Name   string
	UID    string
	Groups []string
	// Extra is what the authenticator knows besides, by key.
	Extra map[string][]string
	// Trusted says that the client itself has shown the certificate of an administrator or a server. Only such a user reaches
	// the cluster's own keys. Privileged is not enough, because a role can allow impersonating its groups.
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
	// Verb is the API verb ("list", "deletecollection") or, for a path that is no resource, the lower-case method.
	Verb        string
	Namespace   string
	Group       string
	Version     string
	Resource    string
	Subresource string
	Name        string
	// Fields is the field selector of a list or watch, as the client wrote it.
	Fields string
	// Path is the request's path; decisive only when ResourceRequest is false.
	Path            string
	ResourceRequest bool
}
