package replicatedvolume_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

const (
	onA = "*a1=Current b2=Current"
	onB = "a1=Current *b2=Current"
)

func TestFailoverTakesOneStepAndDoesNotFlap(t *testing.T) {
	w := newWorld(t)
	w.addUser()
	w.lose("a")
	w.want(onA) // the pod may still run, and its node may return
	w.addPod("new", "b")
	w.loop.Step()
	if w.spec().Mirror.Primary != "b" || w.spec().Mirror.InUse {
		t.Fatalf("after one step: %+v", w.spec().Mirror)
	}
	w.wantEvent("PrimaryChanged", "node a is lost")
	w.setReady("a", corev1.ConditionTrue)
	w.pass(time.Hour)
	w.want(onB)
}

func TestAPodKeepsItsVolumeUntilItHasClosedIt(t *testing.T) {
	w := newWorld(t)
	w.addPod("old", "a")
	w.addPod("new", "b")
	w.want(onA)
	w.edit(func(s *copies.Spec) { s.Mirror.InUse = true })
	w.setReady("a", corev1.ConditionFalse)
	w.want(onA)
	w.Delete(w.pod("old"))
	w.want(onA)
	w.pass(time.Hour)
	w.want(onA)
	w.edit(func(s *copies.Spec) { s.Mirror.InUse = false })
	w.want(onB)
}

func TestAPrimaryWithoutPodsHasTimeToClose(t *testing.T) {
	w := newWorld(t)
	w.addUser()
	w.addPod("new", "b")
	w.Remove(w.pod("old"))
	w.want(onA)
	w.pass(14 * time.Second)
	w.want(onA)
	w.pass(time.Second)
	w.want(onB)
}

func TestThePrimaryOfAnUnusedVolume(t *testing.T) {
	for name, c := range map[string]struct {
		lost   []string
		change func(*copies.Spec)
		want   string
	}{
		"lost":        {[]string{"a"}, func(s *copies.Spec) { s.Mirror.InUse = true }, onB},
		"both lost":   {[]string{"a", "b"}, func(*copies.Spec) {}, onA},
		"peer Stale":  {[]string{"a"}, func(s *copies.Spec) { s.FencePeer("a") }, "*a1=Current b2=Stale"},
		"peer failed": {[]string{"a"}, func(s *copies.Spec) { s.On("b").Failed = true }, onA},
		"peer waits":  {[]string{"a"}, func(s *copies.Spec) { s.On("b").Waiting = true }, onA},
		"restored":    {[]string{"a"}, func(s *copies.Spec) { s.Mirror.Restored = true }, onA},
		"failed":      {nil, func(s *copies.Spec) { s.On("a").Failed = true }, onB},
		"moves":       {nil, func(s *copies.Spec) { s.On("a").MoveTo = "c" }, onB},
		"both move": {nil, func(s *copies.Spec) {
			s.On("a").MoveTo = "c"
			s.On("b").MoveTo = "c"
		}, onA},
		"being resynced": {nil, func(s *copies.Spec) {
			s.Join("a")
			s.Mirror.InUse = true
			s.On("b").Waiting = true
		}, "a1=Joining *b2=Current"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.addNode("c", copies.Offer{Bytes: size})
			w.edit(c.change)
			for _, node := range c.lost {
				w.lose(node)
			}
			w.want(c.want)
		})
	}
}

func TestThePodLeavesAFailedCopy(t *testing.T) {
	w := newWorld(t)
	w.addUser()
	cordon := func(on bool) { ct.Edit(w.Cluster, "b", func(n *corev1.Node) { n.Spec.Unschedulable = on }) }
	cordon(true)
	w.edit(func(s *copies.Spec) { s.On("a").Failed = true })
	w.wantEvicted("old", false)
	w.wantEvent("EvictionBlocked", "cordoned")
	cordon(false)
	w.wantEvicted("old", true)
	w.wantEvent("PodEvicted", "has failed")
	w.want(onA)
	w.edit(func(s *copies.Spec) { s.Mirror.InUse = false })
	w.want(onB)
}

func TestAMoveRespectsBudgetsAndBarePods(t *testing.T) {
	w := newWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.addUser()
	w.addPod("bare", "a")
	ct.Edit(w.Cluster, "bare", func(p *corev1.Pod) { p.OwnerReferences = nil })
	w.Create(&policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Name: "db"}, Spec: policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{}}})
	w.edit(func(s *copies.Spec) { s.On("a").MoveTo = "c" })
	w.wantEvicted("old", false)
	w.wantEvent("EvictionBlocked", "budget db")
	ct.EditStatus(w.Cluster, "db", func(b *policyv1.PodDisruptionBudget) {
		b.Status.ObservedGeneration = b.Generation
		b.Status.DisruptionsAllowed = 2
	})
	w.pass(10 * time.Second)
	w.wantEvicted("old", true)
	w.wantEvicted("bare", false)
	w.wantEvent("EvictionBlocked", "no controller")
	if left := ct.Get[*policyv1.PodDisruptionBudget](w.Cluster, "db").Status.DisruptionsAllowed; left != 1 {
		t.Errorf("the budget allows %d more disruptions", left)
	}
}

func TestAPodLeavesACopyThatFellBehind(t *testing.T) {
	w := newWorld(t)
	w.edit(func(s *copies.Spec) { s.FencePeer("a") })
	w.addPod("new", "b")
	w.lose("a")
	w.wantEvicted("new", false)
	w.setReady("a", corev1.ConditionTrue)
	w.wantEvicted("new", true)
}

func TestAPrimaryThatKeepsWaitingGivesWayToAUsablePeer(t *testing.T) {
	w := newWorld(t)
	w.addUser()
	w.edit(func(s *copies.Spec) { s.On("a").Waiting = true })
	w.want(onA)
	w.pass(14 * time.Second)
	w.want(onA)
	w.pass(time.Second)
	w.want(onB)
	w.wantEvent("PrimaryChanged", "is waiting for its peer")
	w.edit(func(s *copies.Spec) { s.FencePeer("b") })
	w.wantEvicted("old", true)
}
