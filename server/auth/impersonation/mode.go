package impersonation

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validation"

	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/server/auth"
)

// mode is one way to authorize an impersonation.
type mode struct {
	name string
	// applies reports whether the mode can be used for wanted at all. It is nil for the legacy mode, which always applies.
	applies func(wanted, sender auth.User) bool
}

// modes are tried in this order, the narrowest first.
var modes = []mode{
	{"associated-node", func(wanted, sender auth.User) bool {
		node, ok := nodeName(wanted.Name)
		return ok && hasOnlyName(wanted) && runsOn(sender, node)
	}},
	{"arbitrary-node", func(wanted, _ auth.User) bool {
		_, ok := nodeName(wanted.Name)
		return ok && hasOnlyName(wanted)
	}},
	{"serviceaccount", func(wanted, _ auth.User) bool {
		_, _, ok := serviceAccount(wanted.Name)
		return ok && hasOnlyName(wanted)
	}},
	{"user-info", func(wanted, _ auth.User) bool {
		_, node := nodeName(wanted.Name)
		_, _, account := serviceAccount(wanted.Name)
		return !node && !account
	}},
	{}, // the legacy mode
}

func (m mode) constrained() bool { return m.applies != nil }

// verb returns the verb that the mode requires for each part of the wanted identity.
func (m mode) verb() string {
	if !m.constrained() {
		return "impersonate"
	}
	return "impersonate:" + m.name
}

func hasOnlyName(u auth.User) bool { return u.UID == "" && len(u.Groups) == 0 && len(u.Extra) == 0 }

// nodeName returns the name of the node that a user name stands for.
func nodeName(user string) (string, bool) {
	name, ok := strings.CutPrefix(user, usernames.NodePrefix)
	return name, ok && len(validation.NameIsDNSSubdomain(name, false)) == 0
}

// serviceAccount returns the namespace and name of the service account that a user name stands for.
func serviceAccount(user string) (namespace, name string, ok bool) {
	rest, ok := strings.CutPrefix(user, auth.ServiceAccountPrefix)
	if !ok {
		return "", "", false
	}
	namespace, name, ok = strings.Cut(rest, ":")
	ok = ok && len(validation.ValidateNamespaceName(namespace, false)) == 0 && len(validation.ValidateServiceAccountName(name, false)) == 0
	return namespace, name, ok
}

// nodeNameExtra is the extra field in which a service account token records the node of its pod.
const nodeNameExtra = "authentication.kubernetes.io/node-name"

// runsOn reports whether the user is a service account whose pod is on the node.
func runsOn(u auth.User, node string) bool {
	_, _, ok := serviceAccount(u.Name)
	return ok && slices.Equal(u.Extra[nodeNameExtra], []string{node})
}
