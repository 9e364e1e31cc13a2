package protected

import (
	"testing"

	"github.com/holt-project/holt/fsm"
)

func TestTheNameDecides(t *testing.T) {
	for _, c := range []struct {
		resource, namespace, name string
		hidden, locked            bool
	}{
		{"secrets", Namespace, "holt-cluster", true, true},
		{"secrets", Namespace, "holt-token-7478d714", true, true},
		{"secrets", Namespace, "holt-revoked-00ff", true, true},
		{"secrets", Namespace, "holt-acme-account-00ff", true, true},
		{"secrets", Namespace, "holt-alert-receivers", true, true},
		{"secrets", Namespace, "holt-alert-ledger-00ff", true, true},
		{"configmaps", Namespace, "holt-removed-00ff", false, true},
		{"configmaps", Namespace, "holt-backups", false, true},
		{"configmaps", Namespace, "holt-floating-ip", false, true},
		{"configmaps", "default", "holt-backups", false, false},
		{"secrets", Namespace, "holt-acme", false, false}, // the operator's settings, which a pipeline may manage
		{"secrets", Namespace, "holt-cluster-issuer", false, false},
		{"secrets", Namespace, "", false, false},
		{"secrets", "default", "holt-cluster", false, false},
		{"secrets", "", "holt-cluster", false, false},
		{"secrets.example.com", Namespace, "holt-cluster", false, false},
		{"configmaps", Namespace, "holt-cluster", false, false},
		{"configmaps", "default", "holt-removed-00ff", false, false},
	} {
		k := fsm.Key{Resource: c.resource, Namespace: c.namespace, Name: c.name}
		if Hidden(k) != c.hidden || Locked(k) != c.locked {
			t.Errorf("%v: hidden is %v and locked is %v, want %v and %v", k, Hidden(k), Locked(k), c.hidden, c.locked)
		}
	}
}
