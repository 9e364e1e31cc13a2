package agreedfeatures_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/agreedfeatures"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/features"
)

func TestANewLeaderKeepsTheAnswerWhileAServerIsDown(t *testing.T) {
	c := ct.New(t)
	c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}},
		&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kube-root-ca.crt"}})
	for i, term := range []struct {
		support controllers.Support
		isKnown bool
	}{
		{controllers.Undecided, false},
		{controllers.OlderServer, false},
		{controllers.AllKnow, true},
		{controllers.Undecided, true},
		{controllers.OlderServer, false},
		{controllers.Undecided, false},
		{controllers.AllKnow, true},
	} {
		servers := controllers.NewAgreement()
		servers.Set(term.support)
		loop := c.Loop(agreedfeatures.New(features.StandIns, servers))
		c.Settle(nil, loop)
		c.Idle(loop)
		if got := features.Known(c.Store.View(), features.StandIns); got != term.isKnown {
			t.Errorf("in term %d, the feature is known: %t", i, got)
		}
	}
}
