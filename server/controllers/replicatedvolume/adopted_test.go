package replicatedvolume_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestTwoAdoptedReplicasAreLeftAloneUntilTheyConnect(t *testing.T) {
	w := newWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.edit(func(s *copies.Spec) { s.Mirror.Restored = true })
	w.addPod("db", "b")
	w.pass(time.Hour)
	w.want("*a1=Current b2=Current")
	w.edit(func(s *copies.Spec) { s.Mirror.Restored = false })
	w.want("a1=Current *b2=Current")
}

func TestASingleAdoptedReplicaStaysPrimaryAndGetsAPeer(t *testing.T) {
	w := newWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.edit(func(s *copies.Spec) {
		s.Mirror.LossAccepted = true
		s.Copies[1] = copies.Copy{Node: "b", ID: 2, State: copies.Stale}
	})
	w.want(stale)
	w.Remove(ct.Get[*corev1.Node](w.Cluster, "b"))
	w.want("*a1=Current c3=Stale")
	if !w.spec().Mirror.LossAccepted {
		t.Error("the primary has lost its permission to open the copy")
	}
}
