package statefulset_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/garbage"
	"github.com/holt-project/holt/server/controllers/statefulset"
)

var app = map[string]string{"app": "db"}

func db(replicas int32, change ...func(*appsv1.StatefulSetSpec)) *appsv1.StatefulSet {
	s := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "db"}, Spec: appsv1.StatefulSetSpec{
		Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "v1"), ServiceName: "svc",
	}}
	for _, f := range change {
		f(&s.Spec)
	}
	return s
}

func parallel(s *appsv1.StatefulSetSpec) { s.PodManagementPolicy = appsv1.ParallelPodManagement }

func rolling(partition int32, unavailable intstr.IntOrString) func(*appsv1.StatefulSetSpec) {
	return func(s *appsv1.StatefulSetSpec) {
		s.UpdateStrategy = appsv1.StatefulSetUpdateStrategy{Type: appsv1.RollingUpdateStatefulSetStrategyType,
			RollingUpdate: &appsv1.RollingUpdateStatefulSetStrategy{Partition: &partition, MaxUnavailable: &unavailable}}
	}
}

func claiming(deleted, scaled appsv1.PersistentVolumeClaimRetentionPolicyType) func(*appsv1.StatefulSetSpec) {
	return func(s *appsv1.StatefulSetSpec) {
		s.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"},
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}}}}}
		s.PersistentVolumeClaimRetentionPolicy = &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: deleted, WhenScaled: scaled}
	}
}

type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
	k    *ct.Kubelet
}

func newWorld(t *testing.T, s *appsv1.StatefulSet) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	c.Create(s)
	return &world{c, t, c.Loop(statefulset.New()), c.Kubelet("n1")}
}

func (w *world) settle() *world {
	w.t.Helper()
	w.Settle(w.k, w.loop)
	return w
}

func (w *world) edit(change func(*appsv1.StatefulSetSpec)) {
	w.t.Helper()
	ct.Edit(w.Cluster, "db", func(s *appsv1.StatefulSet) { change(&s.Spec) })
}

func (w *world) image(image string) {
	w.t.Helper()
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Template.Spec.Containers[0].Image = image })
}

func (w *world) status() appsv1.StatefulSetStatus {
	return ct.Get[*appsv1.StatefulSet](w.Cluster, "db").Status
}

// pods shows the pods as name=image, in order; a pod that terminates has a minus.
func (w *world) pods() []string {
	var out []string
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		text := p.Name + "=" + p.Spec.Containers[0].Image
		if p.DeletionTimestamp != nil {
			text = "-" + text
		}
		out = append(out, text)
	}
	slices.Sort(out)
	return out
}

func (w *world) want(want ...string) {
	w.t.Helper()
	if diff := cmp.Diff(want, w.pods()); diff != "" {
		w.t.Fatal(diff)
	}
}

func verbs(changes []controllers.Change, resource string) (out []string) {
	for _, ch := range changes {
		if ch.Resource == resource && ch.Verb != controllers.Record {
			out = append(out, fmt.Sprint(map[controllers.Verb]string{controllers.Create: "+", controllers.Delete: "-", controllers.Update: "~"}[ch.Verb], ch.Object.GetName()))
		}
	}
	return out
}

func TestPodsHaveIdentities(t *testing.T) {
	w := newWorld(t, db(2, func(s *appsv1.StatefulSetSpec) { s.Ordinals = &appsv1.StatefulSetOrdinals{Start: 5} })).settle()
	w.want("db-5=v1", "db-6=v1")
	p := ct.Get[*corev1.Pod](w.Cluster, "db-6")
	s := w.status()
	if p.Labels["statefulset.kubernetes.io/pod-name"] != "db-6" || p.Labels["apps.kubernetes.io/pod-index"] != "6" ||
		p.Labels["controller-revision-hash"] != s.CurrentRevision || p.Spec.Hostname != "db-6" || p.Spec.Subdomain != "svc" {
		t.Errorf("labels %v, spec %+v", p.Labels, p.Spec)
	}
	want := appsv1.StatefulSetStatus{ObservedGeneration: 1, Replicas: 2, ReadyReplicas: 2, AvailableReplicas: 2, CurrentReplicas: 2,
		UpdatedReplicas: 2, CurrentRevision: s.UpdateRevision, UpdateRevision: s.UpdateRevision, CollisionCount: ptr.To[int32](0)}
	if diff := cmp.Diff(want, s); diff != "" {
		t.Error(diff)
	}
	w.Idle(w.loop)
}

func TestOrder(t *testing.T) {
	w := newWorld(t, db(3))
	w.k.Place = ""
	w.loop.Step() // the history
	if got := verbs(w.loop.Step(), "pods"); !slices.Equal(got, []string{"+db-0"}) {
		t.Fatalf("%v at first", got)
	}
	w.k.Place = "n1"
	w.settle()
	w.want("db-0=v1", "db-1=v1", "db-2=v1")
	w.k.Slow = true
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](0) })
	w.settle()
	w.want("-db-2=v1", "db-0=v1", "db-1=v1")
	w.k.Slow = false
	w.settle()
	w.want()
}

// In order, a pod that is not well holds back all that is behind it, up and down.
func TestSickPodHaltsScaling(t *testing.T) {
	w := newWorld(t, db(3)).settle()
	sick := func(name string, ready bool) {
		ct.EditStatus(w.Cluster, name, func(p *corev1.Pod) { ct.SetReady(p, ready, w.Now) })
	}
	sick("db-0", false)
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](4) })
	w.settle().want("db-0=v1", "db-1=v1", "db-2=v1")
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](1) })
	w.settle().want("db-0=v1", "db-1=v1", "db-2=v1")
	sick("db-0", true)
	w.settle().want("db-0=v1")
}

func TestParallel(t *testing.T) {
	w := newWorld(t, db(3, parallel))
	w.loop.Step()
	if got := verbs(w.loop.Step(), "pods"); !slices.Equal(got, []string{"+db-0", "+db-1", "+db-2"}) {
		t.Fatalf("%v at first", got)
	}
	w.k.Sick["v1"] = true
	w.settle()
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](1) })
	w.settle().want("db-0=v1")
}

// The name is the lock: no pod is made anew while an object of its name is there, however it is.
func TestNameIsTheLock(t *testing.T) {
	w := newWorld(t, db(1)).settle()
	first := ct.Get[*corev1.Pod](w.Cluster, "db-0")
	w.k.Slow = true
	w.Delete(first)
	w.settle().want("-db-0=v1")
	w.k.Slow = false
	w.settle().want("db-0=v1")
	second := ct.Get[*corev1.Pod](w.Cluster, "db-0")
	if second.UID == first.UID {
		t.Fatal("the same pod")
	}
	ct.EditStatus(w.Cluster, "db-0", func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed })
	w.settle().want("db-0=v1")
	if ct.Get[*corev1.Pod](w.Cluster, "db-0").UID == second.UID {
		t.Error("a failed pod was not replaced")
	}
}

func TestRollingUpdate(t *testing.T) {
	w := newWorld(t, db(3)).settle()
	before := w.status().CurrentRevision
	w.k.Sick["v2"] = true
	w.image("v2")
	w.settle().want("db-0=v1", "db-1=v1", "db-2=v2") // the highest first, and it is waited for
	if s := w.status(); s.CurrentRevision != before || s.UpdateRevision == before || s.UpdatedReplicas != 1 || s.CurrentReplicas != 2 || s.ReadyReplicas != 2 {
		t.Errorf("status %+v", s)
	}
	w.k.Sick["v2"] = false
	ct.EditStatus(w.Cluster, "db-2", func(p *corev1.Pod) { ct.SetReady(p, true, w.Now) })
	w.settle().want("db-0=v2", "db-1=v2", "db-2=v2")
	if s := w.status(); s.CurrentRevision != s.UpdateRevision || s.CurrentReplicas != 3 {
		t.Errorf("status %+v", s)
	}
	w.image("v1") // back: the revision is taken up again
	w.settle().want("db-0=v1", "db-1=v1", "db-2=v1")
	revisions := ct.List[*appsv1.ControllerRevision](w.Cluster)
	if s := w.status(); s.CurrentRevision != before || len(revisions) != 2 {
		t.Errorf("status %+v, revisions %v", s, revisions)
	}
	for _, r := range revisions {
		if r.Name == before && r.Revision != 3 {
			t.Errorf("revision %d", r.Revision)
		}
	}
	w.Idle(w.loop)
}

func TestPartition(t *testing.T) {
	w := newWorld(t, db(3, rolling(2, intstr.FromInt32(1)))).settle()
	w.image("v2")
	w.settle().want("db-0=v1", "db-1=v1", "db-2=v2")
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "db-0"))
	w.settle().want("db-0=v1", "db-1=v1", "db-2=v2") // at the current revision, for it is before the partition
	w.edit(rolling(0, intstr.FromInt32(1)))
	w.settle().want("db-0=v2", "db-1=v2", "db-2=v2")
}

func TestMaxUnavailable(t *testing.T) {
	for name, tc := range map[string]struct {
		value intstr.IntOrString
		first []string
	}{
		"one":     {intstr.FromInt32(1), []string{"-db-3"}},
		"two":     {intstr.FromInt32(2), []string{"-db-3", "-db-2"}},
		"percent": {intstr.FromString("60%"), []string{"-db-3", "-db-2"}},
		"little":  {intstr.FromString("1%"), []string{"-db-3"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, db(4, rolling(0, tc.value))).settle()
			w.image("v2")
			w.loop.Step()
			if got := verbs(w.loop.Step(), "pods"); !slices.Equal(got, tc.first) {
				t.Errorf("%v at first, want %v", got, tc.first)
			}
			w.settle().want("db-0=v2", "db-1=v2", "db-2=v2", "db-3=v2")
		})
	}
}

// Parallel pods that never became ready are replaced all the same.
func TestParallelUpdateOfBrokenPods(t *testing.T) {
	s := db(3, parallel)
	s.Spec.Template.Spec.Containers[0].Image = "broken"
	w := newWorld(t, s)
	w.k.Sick["broken"] = true
	w.settle().want("db-0=broken", "db-1=broken", "db-2=broken")
	w.image("v2")
	w.settle().want("db-0=v2", "db-1=v2", "db-2=v2")
}

func TestOnDelete(t *testing.T) {
	w := newWorld(t, db(2, func(s *appsv1.StatefulSetSpec) { s.UpdateStrategy.Type = appsv1.OnDeleteStatefulSetStrategyType })).settle()
	w.image("v2")
	w.settle().want("db-0=v1", "db-1=v1")
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "db-0"))
	w.settle().want("db-0=v2", "db-1=v1")
}

func TestHistoryLimit(t *testing.T) {
	w := newWorld(t, db(1, func(s *appsv1.StatefulSetSpec) { s.RevisionHistoryLimit = ptr.To[int32](2) })).settle()
	for i := range 6 {
		w.image(fmt.Sprint("v", i+2))
		w.settle()
	}
	if n := len(ct.List[*appsv1.ControllerRevision](w.Cluster)); n != 3 {
		t.Errorf("%d revisions, want the live one and 2", n)
	}
}

func TestMinReadySeconds(t *testing.T) {
	w := newWorld(t, db(2, func(s *appsv1.StatefulSetSpec) { s.MinReadySeconds = 10 })).settle()
	w.want("db-0=v1")
	if s := w.status(); s.ReadyReplicas != 1 || s.AvailableReplicas != 0 {
		t.Errorf("status %+v", s)
	}
	if at := w.loop.Next(); !at.Equal(w.Now.Add(10 * time.Second)) {
		t.Fatalf("planned again at %v, now is %v", at, w.Now)
	}
	w.Now = w.loop.Next()
	w.settle().want("db-0=v1", "db-1=v1")
}

func TestAdoptsOnlyItsOwn(t *testing.T) {
	c := ct.New(t)
	c.Create(ct.Pod("db-0", app), ct.Pod("other-1", app), ct.Pod("db-x", app))
	c.Create(db(1))
	l := c.Loop(statefulset.New())
	c.Settle(c.Kubelet("n1"), l)
	for name, owned := range map[string]bool{"db-0": true, "other-1": false, "db-x": false} {
		if p := ct.Get[*corev1.Pod](c, name); (metav1.GetControllerOf(p) != nil) != owned {
			t.Errorf("%s has owners %v", name, p.OwnerReferences)
		}
	}
}

func (w *world) claims() (names []string) {
	for _, c := range ct.List[*corev1.PersistentVolumeClaim](w.Cluster) {
		names = append(names, strings.TrimSuffix(c.Name, "-db"))
	}
	return names
}

func TestClaims(t *testing.T) {
	w := newWorld(t, db(2, claiming("Retain", "Retain"))).settle()
	if got := w.claims(); !slices.Equal(got, []string{"data-db-0", "data-db-1"}) {
		t.Fatalf("claims %v", got)
	}
	p := ct.Get[*corev1.Pod](w.Cluster, "db-1")
	if len(p.Spec.Volumes) != 1 || p.Spec.Volumes[0].Name != "data" || p.Spec.Volumes[0].PersistentVolumeClaim.ClaimName != "data-db-1" {
		t.Errorf("volumes %+v", p.Spec.Volumes)
	}
	if c := ct.Get[*corev1.PersistentVolumeClaim](w.Cluster, "data-db-1"); c.Labels["app"] != "db" || len(c.OwnerReferences) != 0 {
		t.Errorf("claim %+v", c.ObjectMeta)
	}
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](0) })
	w.settle()
	if len(w.claims()) != 2 {
		t.Errorf("claims %v: they are to stay", w.claims())
	}
}

// The owners of claims follow the policy, and the garbage collector takes away what is owned by what is gone.
func TestRetentionPolicy(t *testing.T) {
	for name, tc := range map[string]struct {
		deleted, scaled         appsv1.PersistentVolumeClaimRetentionPolicyType
		afterScale, afterDelete int
	}{
		"keep":             {"Retain", "Retain", 3, 3},
		"drop on deletion": {"Delete", "Retain", 3, 0},
		"drop on scaling":  {"Retain", "Delete", 1, 1},
		"drop":             {"Delete", "Delete", 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, db(3, claiming("Retain", "Retain")))
			gc := w.Loop(garbage.New(w.Kinds))
			settle := func() { w.Settle(w.k, w.loop, gc) }
			settle()
			w.edit(claiming(tc.deleted, tc.scaled))
			settle()
			w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](1) })
			settle()
			if n := len(w.claims()); n != tc.afterScale {
				t.Fatalf("claims %v after scaling", w.claims())
			}
			w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](3) })
			settle()
			w.want("db-0=v1", "db-1=v1", "db-2=v1")
			if len(w.claims()) != 3 {
				t.Fatalf("claims %v after scaling up again", w.claims())
			}
			w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](1) })
			settle()
			w.Delete(ct.Get[*appsv1.StatefulSet](w.Cluster, "db"))
			settle()
			if n := len(w.claims()); n != tc.afterDelete {
				t.Errorf("claims %v after the deletion", w.claims())
			}
		})
	}
}

// A revision's name that somebody else has is passed over, and counted.
func TestNameOfARevisionThatIsTaken(t *testing.T) {
	name := newWorld(t, db(1)).settle().status().CurrentRevision
	c := ct.New(t)
	c.Create(&appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{Name: name}, Revision: 1,
		Data: runtime.RawExtension{Raw: []byte(`{"spec":{"template":{"$patch":"replace"}}}`)}})
	c.Create(db(1))
	l := c.Loop(statefulset.New())
	c.Settle(c.Kubelet("n1"), l)
	s := ct.Get[*appsv1.StatefulSet](c, "db").Status
	if s.CurrentRevision == name || s.CurrentRevision == "" || ptr.Deref(s.CollisionCount, 0) != 1 || s.ReadyReplicas != 1 {
		t.Errorf("status %+v", s)
	}
	c.Idle(l)
}

// A mistake in a number must not take the memory of the server: one plan makes up no more pods than it creates.
func TestManyPodsAreMadeInTurns(t *testing.T) {
	w := newWorld(t, db(1200, parallel))
	w.loop.Step()
	for _, want := range []int{500, 500, 200, 0} {
		if got := len(verbs(w.loop.Step(), "pods")); got != want {
			t.Fatalf("%d pods at once, want %d", got, want)
		}
	}
	w = newWorld(t, db(math.MaxInt32))
	w.loop.Step()
	if got := verbs(w.loop.Step(), "pods"); !slices.Equal(got, []string{"+db-0"}) {
		t.Errorf("%v in order", got)
	}
}

// A pod that is too many goes only when its claims are known to go with it: afterwards nobody would find them.
func TestClaimThatChangesWhileItsPodGoes(t *testing.T) {
	w := newWorld(t, db(1, parallel, claiming("Retain", "Delete")))
	w.k.Place = ""
	w.settle()
	w.edit(func(s *appsv1.StatefulSetSpec) { s.Replicas = ptr.To[int32](0) })
	key := w.Kinds.ByStore("statefulsets.apps").Key(metav1.NamespaceDefault, "db")
	plan := w.loop.Plan(w.Store.View(), key, w.Now)
	ct.Edit(w.Cluster, "data-db-0", func(c *corev1.PersistentVolumeClaim) { c.Labels["seen"] = "yes" })
	for _, err := range w.Writer.Write(t.Context(), "test", plan.Changes) {
		_ = err // the claim's change conflicts
	}
	w.Settle(w.k, w.loop, w.Loop(garbage.New(w.Kinds)))
	w.want()
	if len(w.claims()) > 0 {
		t.Errorf("claims %v are left", w.claims())
	}
}
