package auth_test

import "testing"

func TestNodesFollowPoliciesAndDNSSettings(t *testing.T) {
	z := authorizer(t)
	const settings = "metadata.namespace=kube-system,metadata.name=holt-dns"
	for _, c := range []struct {
		verb, group, resource, fields string
		want                          bool
	}{
		{"watch", "networking.k8s.io", "networkpolicies", "", true},
		{"deletecollection", "networking.k8s.io", "networkpolicies", "", false},
		{"list", "internal.holt.dev", "podpeers", "", true},
		{"watch", "", "configmaps", settings, true},
		{"watch", "", "secrets", settings, false},
		{"list", "", "configmaps", "metadata.name=holt-dns", false},
		{"list", "", "configmaps", "metadata.namespace=kube-system", false},
	} {
		a := selecting(c.fields, on(c.verb, c.resource, "", "", ""))
		a.User = agent
		a.Group = c.group
		if got, reason := z.Authorize(t.Context(), a); got != c.want {
			t.Errorf("%+v: got %v (%s)", c, got, reason)
		}
	}
}
