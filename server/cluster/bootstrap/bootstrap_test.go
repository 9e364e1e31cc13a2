package bootstrap

import (
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

func TestOnlyTheFirstBootstrapTurnsTheTrashOn(t *testing.T) {
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	cfg := Config{Keys: encryption.NewHolder(ring), ServiceIP: netip.MustParseAddr("10.43.0.1"), Port: 6443,
		ServiceCIDRs: dualstack.Prefixes{netip.MustParsePrefix("10.43.0.0/16")}}

	// run bootstraps the cluster, and returns the trash setting, or nil.
	run := func(c *ct.Cluster, secrets *Secrets) *corev1.ConfigMap {
		t.Helper()
		b := &Bootstrapper{cfg: cfg, objects: systemObjects{kinds.Builtin(), c.Store.View, c.Propose}}
		b.secrets.Store(secrets)
		testkit.Must(t, b.ensure(t.Context()))
		o, exists := c.Store.View().Get(fsm.Key{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName})
		if !exists {
			return nil
		}
		return o.Value.(*corev1.ConfigMap).DeepCopy()
	}
	if run(ct.New(t), nil) != nil {
		t.Error("an existing cluster has got the trash")
	}

	c := ct.New(t)
	secrets := &Secrets{CACert: authority.CertPEM, CAKey: authority.KeyPEM, GossipKey: make([]byte, 32)}
	setting := run(c, secrets)
	if setting == nil {
		t.Fatal("a new cluster has no trash")
	}
	if !kinds.HasSafeDefaults(c.Store.View()) {
		t.Error("the leader of a new cluster would turn on a trash that was turned off")
	}
	if keep, err := volumedata.KeepOf(setting); keep != volumedata.DefaultKeep || err != nil {
		t.Errorf("the trash keeps data for %v: %v", keep, err)
	}
	c.Remove(setting)
	if run(c, secrets) != nil {
		t.Error("a server that still has the cluster's secrets has turned the trash on again")
	}
}
