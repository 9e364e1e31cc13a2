package replicatedvolume_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

const (
	stale    = "*a1=Current b2=Stale"
	replaced = "*a1=Current b2=Retired c3=Stale"
)

func fence(s *copies.Spec) { s.FencePeer("a") }

func TestACopyThatStaysAwayIsReplaced(t *testing.T) {
	w := newWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.lose("b")
	w.edit(fence)
	secret := w.spec().Mirror.Secret
	w.want(stale)
	w.pass(copies.ReplaceAfter - time.Second)
	w.want(stale)
	w.pass(time.Second)
	w.want(replaced)
	w.wantEvent("CopyReplaced", "10 minutes")
	if now := w.spec().Mirror.Secret; now == secret || len(now) != len(secret) {
		t.Errorf("the secret was %q, and is %q", secret, now)
	}

	w.addNode("b", copies.Offer{Bytes: 2 * size}) // its Retired copy stays until all copies are Current, and must not bar the node
	w.Remove(ct.Get[*corev1.Node](w.Cluster, "c"))
	w.want("*a1=Current b4=Stale")
	w.wantEvent("CopyDropped", "node c")
}

func TestTheLastDataIsNotReplaced(t *testing.T) {
	w := newWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.edit(fence)
	w.lose("a")
	w.lose("b")
	w.pass(time.Hour)
	w.want(stale)
	w.setReady("a", corev1.ConditionTrue)
	w.want(stale)
	w.pass(copies.ReplaceAfter)
	w.want(replaced)
}

func TestAReplacementNeedsAFitNode(t *testing.T) {
	w := newWorld(t)
	w.edit(fence)
	w.Remove(ct.Get[*corev1.Node](w.Cluster, "b"))
	w.want(stale)
	w.wantEvent("NoNodeForCopy", "no third node")
	w.addNode("c", copies.Offer{Bytes: size})
	w.addRecord("other", "c", "x")
	w.addNode("d", copies.Offer{Bytes: size, NoReplicated: "install drbd-utils"})
	w.addNode("e", copies.Offer{Bytes: size})
	ct.Edit(w.Cluster, "e", func(n *corev1.Node) { n.Spec.Unschedulable = true })
	w.pass(10 * time.Second)
	w.want(stale)
	w.wantEvent("NoNodeForCopy", "install drbd-utils")
	w.addNode("f", copies.Offer{Bytes: size})
	w.addNode("g", copies.Offer{Bytes: 2 * size})
	w.pass(10 * time.Second)
	w.want("*a1=Current g3=Stale")
}

func TestReplacementsShareTheRoom(t *testing.T) {
	w := newWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.addRecord("w", "a", "b")
	w.edit(fence)
	ct.Edit(w.Cluster, "w", func(r *copies.VolumeCopies) { fence(&r.Spec) })
	w.Remove(ct.Get[*corev1.Node](w.Cluster, "b"))
	w.want("*a1=Current c3=Stale")
	if ct.Get[*copies.VolumeCopies](w.Cluster, "w").Spec.On("c") != nil {
		t.Error("two copies got the room for one")
	}
}

func TestAFailedCopyBeginsAnew(t *testing.T) {
	w := newWorld(t)
	fail := func(s *copies.Spec) { s.On("b").Failed = true }
	w.edit(fail)
	w.want(onA) // only the primary may declare it Stale
	w.edit(fence)
	w.want("*a1=Current b3=Stale")
	w.edit(fail)
	w.want("*a1=Current b3=Stale")
	w.addNode("c", copies.Offer{Bytes: size})
	w.pass(time.Minute)
	w.want("*a1=Current b3=Retired c4=Stale")
}

func TestMove(t *testing.T) {
	w := newWorld(t)
	move := func(s *copies.Spec) { s.On("b").MoveTo = "c" }
	w.addNode("c", copies.Offer{})
	w.addNode("d", copies.Offer{Bytes: 2 * size})
	w.edit(move)
	w.want(onA)
	w.wantEvent("MoveWithdrawn", "cannot reserve")
	if w.spec().On("b").MoveTo != "" {
		t.Fatal("the move goes on")
	}
	w.addNode("c", copies.Offer{Bytes: size})
	w.edit(move)
	w.want(onA)
	w.edit(fence)
	w.want(replaced)
}

func TestARemovedNodeLosesOnlyRetiredCopies(t *testing.T) {
	w := newWorld(t)
	w.Create(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "sized"}, Spec: copies.Spec{Request: size, Copies: []copies.Copy{
		{Node: "gone", ID: 1, State: copies.Retired}, {Node: "a", ID: 2, State: copies.Retired}, {Node: "gone-too", ID: 3, State: copies.Current}}}})
	w.want(onA)
	if left := ct.Get[*copies.VolumeCopies](w.Cluster, "sized").Spec.Copies; len(left) != 2 || left[0].Node != "a" {
		t.Errorf("the copies are %+v", left)
	}
}
