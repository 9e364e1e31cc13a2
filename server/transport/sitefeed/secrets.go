package sitefeed

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/server/objects/protected"
)

// Reserved reports whether the key is that of a Secret of Holt itself. No site may read or write such a Secret.
func Reserved(k fsm.Key) bool {
	holtSecret := k.Resource == "secrets" && k.Namespace == metav1.NamespaceSystem && strings.HasPrefix(k.Name, "holt-")
	return protected.Hidden(k) || holtSecret
}

// withheld reports whether the object is a credential of the cluster.
func withheld(o *fsm.Object) bool {
	if Reserved(o.Key) {
		return true
	}
	s, ok := o.Value.(*corev1.Secret)
	if !ok {
		return false
	}
	isToken := s.Type == corev1.SecretTypeServiceAccountToken || s.Type == corev1.SecretTypeBootstrapToken
	return isToken || strings.HasPrefix(string(s.Type), "holt.dev/")
}

// Secret returns a Secret that a site may use, or nil.
func Secret(v fsm.View, namespace, name string) *corev1.Secret {
	if o, ok := v.Get(fsm.Key{Resource: "secrets", Namespace: namespace, Name: name}); ok && !withheld(o) {
		return o.Value.(*corev1.Secret)
	}
	return nil
}

// usedKeys returns the part of the data that agents read.
func usedKeys[V string | []byte](data map[string]V, use feed.Use) map[string]V {
	used := map[string]V{}
	for key, value := range data {
		isUserEntry := use&feed.UserMap != 0 && limits.IsPasswordHash([]byte(value))
		if use.Reads(key) || isUserEntry {
			used[key] = value
		}
	}
	return used
}
