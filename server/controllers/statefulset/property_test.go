package statefulset_test

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/statefulset"
)

// Whatever users, nodes and the order of steps do: in order, a pod is only made when all before it are available, and
// only the last one goes; an update takes no more pods that serve than it may; and in the end there is what was asked for.
func TestProperty(t *testing.T) {
	testkit.WithoutRace(t)
	rapid.Check(t, func(rt *rapid.T) {
		ordered := rapid.Bool().Draw(rt, "ordered")
		unavailable := rapid.Int32Range(1, 3).Draw(rt, "unavailable")
		s := db(rapid.Int32Range(0, 4).Draw(rt, "replicas"), rolling(0, intstr.FromInt32(unavailable)))
		if !ordered {
			parallel(&s.Spec)
		}
		c := ct.New(rt)
		c.Now = time.Now().Truncate(time.Second)
		c.Create(s)
		m := &machine{rt, c, c.Loop(statefulset.New()), c.Kubelet("n1"), ordered, int(unavailable)}
		rt.Repeat(map[string]func(*rapid.T){
			"statefulset": func(*rapid.T) { m.step() },
			"kubelet":     m.kubelet,
			"flap":        m.flap,
			"template": func(rt *rapid.T) {
				image := rapid.SampledFrom([]string{"v1", "v2"}).Draw(rt, "image")
				m.edit(func(s *appsv1.StatefulSetSpec) { s.Template.Spec.Containers[0].Image = image })
			},
			"scale": func(rt *rapid.T) {
				n := rapid.Int32Range(0, 4).Draw(rt, "to")
				m.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = &n })
			},
		})
		for range 5 { // pods that flapped become ready again
			c.Settle(m.k, m.l)
			for _, p := range ct.List[*corev1.Pod](c) {
				ct.EditStatus(c, p.Name, func(p *corev1.Pod) { ct.SetReady(p, true, c.Now) })
			}
		}
		c.Settle(m.k, m.l)
		m.complete()
		c.Idle(m.l)
	})
}

type machine struct {
	rt          *rapid.T
	c           *ct.Cluster
	l           *ct.Loop
	k           *ct.Kubelet
	ordered     bool
	unavailable int
}

func (m *machine) get() *appsv1.StatefulSet { return ct.Get[*appsv1.StatefulSet](m.c, "db") }

func (m *machine) edit(change func(*appsv1.StatefulSetSpec)) {
	ct.Edit(m.c, "db", func(s *appsv1.StatefulSet) { change(&s.Spec) })
}

func (m *machine) pods() map[string]*corev1.Pod {
	pods := map[string]*corev1.Pod{}
	for _, p := range ct.List[*corev1.Pod](m.c) {
		pods[p.Name] = p
	}
	return pods
}

func serves(p *corev1.Pod) bool { return p != nil && podutil.Active(p) && podutil.Ready(p) }

// step lets the controller step and judges what it did.
func (m *machine) step() {
	before := m.pods()
	want := int(*m.get().Spec.Replicas)
	m.l.Step()
	after := m.pods()
	made := 0
	lost := 0
	serving := 0
	for i := range want {
		name := fmt.Sprint("db-", i)
		if serves(after[name]) {
			serving++
		}
		if serves(before[name]) && !serves(after[name]) {
			lost++
		}
		if before[name] != nil || after[name] == nil {
			continue
		}
		made++
		for j := range i {
			if m.ordered && !serves(before[fmt.Sprint("db-", j)]) {
				m.rt.Fatalf("%s was made, and db-%d does not serve", name, j)
			}
		}
	}
	if m.ordered && made > 1 {
		m.rt.Fatalf("%d pods were made at once", made)
	}
	if lost > 0 && want-serving > m.unavailable {
		m.rt.Fatalf("%d of %d pods serve after an update took %d, and %d may be missing", serving, want, lost, m.unavailable)
	}
	m.judgeScaling(before, after, want)
}

// judgeScaling judges the pods that are too many: in order, the highest goes first, one at a time.
func (m *machine) judgeScaling(before, after map[string]*corev1.Pod, want int) {
	highest := -1
	gone := 0
	for i := want; i < 10; i++ {
		name := fmt.Sprint("db-", i)
		if before[name] != nil {
			highest = i
		}
	}
	for i := want; i < 10; i++ {
		name := fmt.Sprint("db-", i)
		b := before[name]
		a := after[name]
		if b == nil || b.DeletionTimestamp != nil || a != nil && a.DeletionTimestamp == nil {
			continue
		}
		gone++
		if m.ordered && (i != highest || gone > 1) {
			m.rt.Fatalf("%s went, and db-%d is the highest", name, highest)
		}
	}
}

func (m *machine) kubelet(rt *rapid.T) {
	if all := ct.List[*corev1.Pod](m.c); len(all) > 0 {
		m.k.Turn(all[rapid.IntRange(0, len(all)-1).Draw(rt, "pod")])
	}
}

// flap makes a running pod ready or not.
func (m *machine) flap(rt *rapid.T) {
	all := ct.List[*corev1.Pod](m.c)
	if len(all) == 0 {
		return
	}
	p := all[rapid.IntRange(0, len(all)-1).Draw(rt, "pod")]
	if p.Status.PodIP != "" {
		ct.EditStatus(m.c, p.Name, func(p *corev1.Pod) { ct.SetReady(p, !podutil.Ready(p), m.c.Now) })
	}
}

func (m *machine) complete() {
	s := m.get()
	pods := m.pods()
	if len(pods) != int(*s.Spec.Replicas) {
		m.rt.Fatalf("%d pods in the end, want %d", len(pods), *s.Spec.Replicas)
	}
	for name, p := range pods {
		if p.Spec.Containers[0].Image != s.Spec.Template.Spec.Containers[0].Image {
			m.rt.Fatalf("%s still runs %s", name, p.Spec.Containers[0].Image)
		}
	}
	if s.Status.CurrentRevision != s.Status.UpdateRevision || s.Status.ReadyReplicas != *s.Spec.Replicas {
		m.rt.Fatalf("status %+v", s.Status)
	}
}
