package tokensecret

import (
	"bytes"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	resource = "secrets"
	accounts = "serviceaccounts"
	// retryDelay is how long to wait after a token could not be created.
	retryDelay = 10 * time.Second
	// accountTimeout is how long a new Secret waits for its account, which may be the next object of the same file.
	accountTimeout = 5 * time.Second
)

// Signer creates the token for a Secret. As long as the keys do not change, the same account and Secret must always get
// the same token.
type Signer interface {
	Legacy(v fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret) (string, error)
	// Outdated reports whether the Secret's token is from a key that was dropped, or is about to be.
	Outdated(v fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret) (bool, error)
}

// New returns the controller. Its keys are Secrets.
func New(signer Signer) controllers.Controller {
	return controllers.Controller{
		Name: "service-account-token-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource: func(v fsm.View, o *fsm.Object) []fsm.Key {
				if o.Value.(*corev1.Secret).Type == corev1.SecretTypeServiceAccountToken {
					return []fsm.Key{o.Key}
				}
				return controllers.AllOnChange(clusterkeys.Key, resource)(v, o) // each phase of a rotation changes it
			},
			accounts: ofAccount,
		},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan { return plan(v, key, now, signer) },
	}
}

// ofAccount returns the keys of the token Secrets of a ServiceAccount.
func ofAccount(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for s := range v.List(resource, o.Namespace) {
		secret := s.Value.(*corev1.Secret)
		if secret.Type == corev1.SecretTypeServiceAccountToken && secret.Annotations[corev1.ServiceAccountNameKey] == o.Name {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

func plan(v fsm.View, key fsm.Key, now time.Time, signer Signer) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok || stored.Value.GetDeletionTimestamp() != nil || protected.Locked(key) { // a revocation of any type must stay
		return p
	}
	secret := stored.Value.(*corev1.Secret)
	if secret.Type != corev1.SecretTypeServiceAccountToken {
		return p
	}
	sa := accountOf(v, secret)
	if sa == nil {
		if deadline := secret.CreationTimestamp.Add(accountTimeout); len(secret.Data[corev1.ServiceAccountTokenKey]) == 0 && now.Before(deadline) {
			p.At(deadline)
		} else {
			p.Delete(resource, secret)
		}
		return p
	}

	token, err := tokenFor(v, sa, secret, signer)
	if err != nil {
		p.Record(resource, secret, corev1.EventTypeWarning, "FailedToCreateToken", err.Error())
		p.At(now.Add(retryDelay))
		return p
	}
	next := secret.DeepCopy()
	if next.Data == nil {
		next.Data = map[string][]byte{}
	}
	next.Data[corev1.ServiceAccountTokenKey] = token
	// Without the cluster's keys the bundle is empty. The Secret then keeps its CA, as in Kubernetes.
	if ca := clusterkeys.Bundle(v, clusterkeys.Key); len(ca) > 0 {
		next.Data[corev1.ServiceAccountRootCAKey] = ca
	}
	if len(next.Data[corev1.ServiceAccountNamespaceKey]) == 0 {
		next.Data[corev1.ServiceAccountNamespaceKey] = []byte(key.Namespace)
	}
	hasUID := secret.Annotations[corev1.ServiceAccountUIDKey] != ""
	if hasUID && maps.EqualFunc(secret.Data, next.Data, bytes.Equal) {
		return p
	}
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, corev1.ServiceAccountUIDKey, string(sa.UID))
	p.Update(resource, next)
	return p
}

// tokenFor returns the token that the Secret should hold. That is its current token, unless it is missing or outdated.
func tokenFor(v fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret, signer Signer) ([]byte, error) {
	current := secret.Data[corev1.ServiceAccountTokenKey]
	if len(current) > 0 {
		outdated, err := signer.Outdated(v, sa, secret)
		if err != nil || !outdated {
			return current, err
		}
	}
	token, err := signer.Legacy(v, sa, secret)
	return []byte(token), err
}

// accountOf returns the ServiceAccount that the Secret was created for, or nil if it is gone or was replaced.
func accountOf(v fsm.View, secret *corev1.Secret) *corev1.ServiceAccount {
	o, ok := v.Get(fsm.Key{Resource: accounts, Namespace: secret.Namespace, Name: secret.Annotations[corev1.ServiceAccountNameKey]})
	if !ok {
		return nil
	}
	sa := o.Value.(*corev1.ServiceAccount)
	if uid := secret.Annotations[corev1.ServiceAccountUIDKey]; uid != "" && uid != string(sa.UID) {
		return nil
	}
	return sa
}
