package admin

import (
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

// deletionGrace is how long the tokens of a service account stay valid while a finalizer delays its deletion.
const deletionGrace = time.Minute

// AccountDeleted reports whether the user authenticated as a service account that has since been deleted. A stream must check
// this itself, because role bindings outlive the account.
func AccountDeleted(v fsm.View, user auth.User) bool {
	qualifiedName, isAccount := strings.CutPrefix(user.Name, auth.ServiceAccountPrefix)
	if !isAccount || user.UID == "" { // an impersonated account has no UID, and need not exist
		return false
	}
	namespace, name, _ := strings.Cut(qualifiedName, ":")
	account, exists := v.Get(fsm.Key{Resource: "serviceaccounts", Namespace: namespace, Name: name})
	if !exists || string(account.Value.GetUID()) != user.UID {
		return true
	}
	deleted := account.Value.GetDeletionTimestamp()
	return deleted != nil && time.Since(deleted.Time) > deletionGrace
}
