package auth_test

import (
	"testing"
)

func TestNodesMayOnlyGetTheTrashSetting(t *testing.T) {
	z := authorizer(t)
	for _, c := range []struct {
		verb, resource, namespace, name string
		want                            bool
	}{
		{"get", "configmaps", "kube-system", "holt-volume-trash", true},
		{"watch", "configmaps", "kube-system", "holt-volume-trash", false},
		{"update", "configmaps", "kube-system", "holt-volume-trash", false},
		{"delete", "configmaps", "kube-system", "holt-volume-trash", false},
		{"get", "secrets", "kube-system", "holt-volume-trash", false},
		{"get", "configmaps", "default", "holt-volume-trash", false},
		{"get", "configmaps", "kube-system", "other", false},
	} {
		a := on(c.verb, c.resource, c.namespace, c.name, "")
		a.User = agent
		if got, reason := z.Authorize(t.Context(), a); got != c.want {
			t.Errorf("%+v: got %v (%s)", c, got, reason)
		}
	}
}
