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

// bootstrap checks a bootstrap token, which is meant for the API alone. Why one is refused is not told.
func (a *Authenticator) bootstrap(v fsm.View, token string, audiences []string) (Identity, error) {
	parts := bootstrapPattern.FindStringSubmatch(token)
	meant := intersection(a.authority.Audiences(), audiences)
	if parts == nil || len(meant) == 0 {
		return Identity{}, errMalformed
	}
	o, ok := v.Get(fsm.Key{Resource: "secrets", Namespace: namespace, Name: bootstrapSecretPrefix + parts[1]})
	if !ok {
		return Identity{}, errMalformed
	}
	secret := o.Value.(*corev1.Secret)
	groups, ok := bootstrapGroups(string(secret.Data[bootstrapExtra]))
	switch {
	case secret.Type != corev1.SecretTypeBootstrapToken, secret.DeletionTimestamp != nil,
		subtle.ConstantTimeCompare(secret.Data[bootstrapSecret], []byte(parts[2])) != 1,
		string(secret.Data[bootstrapID]) != parts[1],
		expired(string(secret.Data[bootstrapExpiration]), a.authority.now()),
		string(secret.Data[bootstrapUsage]) != "true", !ok:
		return Identity{}, errMalformed
	}
	return Identity{auth.User{Name: bootstrapUserPrefix + parts[1], Groups: groups}, meant}, nil
}

// expired reports whether a time has passed; one that cannot be read has.
func expired(text string, now time.Time) bool {
	if text == "" {
		return false
	}
	at, err := time.Parse(time.RFC3339, text)
	return err != nil || !now.Before(at)
}

// bootstrapGroups are the groups of a token that asks for more than the usual ones; ok is false if one may not be given.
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
