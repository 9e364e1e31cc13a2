package tokens

import (
	"crypto/subtle"
	"regexp"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

// Bootstrap tokens, as Kubernetes defines them.
const (
	bootstrapSecretPrefix = "bootstrap-token-"
	bootstrapUserPrefix   = "system:bootstrap:"
	bootstrapGroup        = "system:bootstrappers"

	bootstrapID         = "token-id"
	bootstrapSecret     = "token-secret"
	bootstrapExpiration = "expiration"
	bootstrapUsage      = "usage-bootstrap-authentication"
	bootstrapExtra      = "auth-extra-groups"
)

var (
	bootstrapPattern = regexp.MustCompile(`^([a-z0-9]{6})\.([a-z0-9]{16})$`)
	// Compiling the long repetition would cost every command a millisecond.
	bootstrapGroupPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$`)
	})
)

// bootstrap checks a bootstrap token, which is valid only for the API. Its error never reveals why the token was rejected.
func (a *Authenticator) bootstrap(v fsm.View, token string, audiences []string) (Identity, error) {
	parts := bootstrapPattern.FindStringSubmatch(token)
	matched := intersection(a.authority.Audiences(), audiences)
	if parts == nil || len(matched) == 0 {
		return Identity{}, errMalformed
	}
	tokenID := parts[1]
	tokenSecret := parts[2]
	o, ok := v.Get(fsm.Key{Resource: "secrets", Namespace: namespace, Name: bootstrapSecretPrefix + tokenID})
	if !ok {
		return Identity{}, errMalformed
	}
	secret := o.Value.(*corev1.Secret)
	groups, validGroups := bootstrapGroups(string(secret.Data[bootstrapExtra]))
	switch {
	case secret.Type != corev1.SecretTypeBootstrapToken, secret.DeletionTimestamp != nil,
		subtle.ConstantTimeCompare(secret.Data[bootstrapSecret], []byte(tokenSecret)) != 1,
		string(secret.Data[bootstrapID]) != tokenID,
		expired(string(secret.Data[bootstrapExpiration]), a.authority.now()),
		string(secret.Data[bootstrapUsage]) != "true",
		!validGroups:
		return Identity{}, errMalformed
	}
	return Identity{auth.User{Name: bootstrapUserPrefix + tokenID, Groups: groups}, matched}, nil
}

// expired reports whether a time has passed. An invalid time counts as expired, and an empty one never expires.
func expired(text string, now time.Time) bool {
	if text == "" {
		return false
	}
	at, err := time.Parse(time.RFC3339, text)
	return err != nil || !now.Before(at)
}

// bootstrapGroups returns the groups of a token with the given comma-separated extra groups. ok is false if one of them is
// not allowed.
func bootstrapGroups(extra string) (groups []string, ok bool) {
	groups = []string{bootstrapGroup}
	for group := range strings.SplitSeq(extra, ",") {
		switch {
		case extra == "":
		case !bootstrapGroupPattern().MatchString(group):
			return nil, false
		default:
			groups = append(groups, group)
		}
	}
	return append(groups, groupAuthenticated), true
}
