package resourcequota_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/admission/resourcequota"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/quota"
)

// world is a store and a log of one server, with the step in front of it.
type world struct {
	kinds  *kinds.Registry
	store  *fsm.Store
	ledger *resourcequota.Ledger
	now    time.Time
	term   atomic.Uint64

	mu    sync.Mutex
	index uint64
	late  []fsm.Op // proposals of unknown outcome, which the next one decides
}

func newWorld(t interface{ Fatal(...any) }, quotas ...*corev1.ResourceQuota) *world {
	r := kinds.Builtin()
	w := &world{kinds: r, store: fsm.New(r.Schema(), 0), now: time.Now()}
	w.ledger = resourcequota.New(w.store, w, func() time.Time { return w.now })
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
	if err := w.put(fsm.Create, ns); err != nil {
		t.Fatal(err)
	}
	for _, q := range quotas {
		if err := w.put(fsm.Create, q); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func (w *world) Settle(context.Context) (uint64, error) { return w.term.Load(), nil }

func (w *world) Propose(_ context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := append(w.late, ops...)
	w.late = nil
	data, err := fsm.Command{Ops: all}.Encode()
	if err != nil {
		return nil, err
	}
	w.index++
	results, err := w.store.Apply(w.index, data)
	if err != nil {
		return nil, err
	}
	return results[len(all)-len(ops):], nil
}

func (w *world) op(verb fsm.Verb, obj fsm.Value) fsm.Op {
	k := w.kinds.Of(obj)
	raw, _ := k.Encode(obj)
	key := k.Key(obj.GetNamespace(), obj.GetName())
	op := fsm.Op{Verb: verb, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw}
	if verb == fsm.Delete {
		op.Raw = nil
	}
	return op
}

func (w *world) put(verb fsm.Verb, obj fsm.Value) error {
	results, err := w.Propose(context.Background(), []fsm.Op{w.op(verb, obj)})
	if err != nil {
		return err
	}
	return results[0].Err
}

func (w *world) get(kind, name string) fsm.Value {
	o, ok := w.store.View().Get(fsm.Key{Resource: kind, Namespace: "default", Name: name})
	if !ok {
		return nil
	}
	return o.Value
}

// try has the write admitted and, if it is, decided as outcome says.
func (w *world) try(a *admission.Attributes, outcome admission.Outcome) error {
	a.Kind = w.kinds.Of(a.Object)
	a.Namespace = a.Object.GetNamespace()
	a.Name = a.Object.GetName()
	a.View = w.store.View()
	verb := fsm.Create
	if a.Operation == admission.Update {
		verb = fsm.Update
	}
	err := w.ledger.Step(context.Background(), a)
	switch {
	case err != nil:
		outcome = admission.Abandoned
	case outcome == admission.Committed && !a.DryRun:
		if err = w.put(verb, a.Object); err != nil {
			outcome = admission.Abandoned
		}
	case outcome == admission.Unknown:
		w.mu.Lock()
		w.late = append(w.late, w.op(verb, a.Object))
		w.mu.Unlock()
	}
	a.Decide(outcome)
	return err
}

func (w *world) create(obj fsm.Value) error {
	return w.try(&admission.Attributes{Operation: admission.Create, Object: obj}, admission.Committed)
}

func (w *world) update(obj fsm.Value) error {
	return w.try(&admission.Attributes{Operation: admission.Update, Object: obj,
		Old: w.get(w.kinds.Of(obj).StoredAs(), obj.GetName())}, admission.Committed)
}

func amounts(pairs ...string) corev1.ResourceList {
	l := corev1.ResourceList{}
	for _, pair := range pairs {
		name, amount, _ := strings.Cut(pair, "=")
		l[corev1.ResourceName(name)] = resource.MustParse(amount)
	}
	return l
}

func newQuota(pairs ...string) *corev1.ResourceQuota {
	return &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "q", UID: "u"},
		Spec: corev1.ResourceQuotaSpec{Hard: amounts(pairs...)}}
}

func newPod(name string, requests ...string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c1", Resources: corev1.ResourceRequirements{Requests: amounts(requests...)}}}}}
}

func newService(name string, ports int) *corev1.Service {
	s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP}}
	for range ports {
		s.Spec.Type = corev1.ServiceTypeNodePort
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{})
	}
	return s
}

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if !apierrors.IsForbidden(err) || !strings.HasSuffix(err.Error(), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
	if isFull := strings.Contains(err.Error(), "exceeded quota"); errors.Is(err, quota.ErrExceeded) != isFull {
		t.Errorf("%v matches ErrExceeded: %t", err, !isFull)
	}
}

func admitted(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

func TestQuotaHolds(t *testing.T) {
	w := newWorld(t, newQuota("cpu=2", "pods=3", "services.nodeports=2", "count/configmaps=1", "configmaps=1",
		"requests.storage=3Gi", "gold.storageclass.storage.k8s.io/persistentvolumeclaims=1"))
	admitted(t, w.create(newPod("a", "cpu=1")), w.create(newPod("b", "cpu=1")))
	refused(t, w.create(newPod("c", "cpu=1")), `pods "c" is forbidden: exceeded quota: q, requested: cpu=1, used: cpu=2, limited: cpu=2`)
	refused(t, w.create(newPod("c")), `pods "c" is forbidden: failed quota: q: must specify cpu for: c1`)
	refused(t, w.create(newPod("d", "cpu=-1")), "quota usage is negative for resource(s): cpu")
	admitted(t, w.put(fsm.Delete, newPod("b")), w.create(newPod("c", "cpu=500m")), w.create(newPod("d", "cpu=500m")))
	refused(t, w.create(newPod("e", "cpu=500m")), "exceeded quota: q, requested: cpu=500m,pods=1, used: cpu=2,pods=3, limited: cpu=2,pods=3")

	ended := newPod("a", "cpu=1")
	ended.Status.Phase = corev1.PodSucceeded
	admitted(t, w.put(fsm.Update, ended), w.create(newPod("e", "cpu=1")))

	admitted(t, w.create(newService("s", 1)))
	refused(t, w.update(newService("s", 3)), "exceeded quota: q, requested: services.nodeports=2, used: services.nodeports=1, limited: services.nodeports=2")
	admitted(t, w.update(newService("s", 2)), w.update(newService("s", 0)), w.create(newService("t", 2)))

	cm := func(name string) fsm.Value {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	}
	admitted(t, w.create(cm("one")))
	refused(t, w.create(cm("two")), "exceeded quota: q, requested: configmaps=1,count/configmaps=1, used: configmaps=1,count/configmaps=1, limited: configmaps=1,count/configmaps=1")

	claim := func(name, class, size string) fsm.Value {
		return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
			Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &class, Resources: corev1.VolumeResourceRequirements{Requests: amounts("storage=" + size)}}}
	}
	admitted(t, w.create(claim("g", "gold", "1Gi")))
	refused(t, w.create(claim("h", "gold", "1Gi")), "exceeded quota: q, requested: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1, "+
		"used: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1, limited: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1")
	refused(t, w.create(claim("h", "tin", "3Gi")), "exceeded quota: q, requested: requests.storage=3Gi, used: requests.storage=1Gi, limited: requests.storage=3Gi")
	refused(t, w.update(claim("g", "gold", "4Gi")), "exceeded quota: q, requested: requests.storage=3Gi, used: requests.storage=1Gi, limited: requests.storage=3Gi")
	admitted(t, w.create(claim("h", "tin", "2Gi")))
}

func TestScopesSelect(t *testing.T) {
	bounded := newPod("p", "cpu=1")
	bounded.Spec.ActiveDeadlineSeconds = ptr.To[int64](5)
	urgent := newPod("p", "cpu=1")
	urgent.Spec.PriorityClassName = "high"
	far := newPod("p", "cpu=1")
	far.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{Namespaces: []string{"other"}}}}}
	selector := func(op corev1.ScopeSelectorOperator, values ...string) *corev1.ScopeSelector {
		return &corev1.ScopeSelector{MatchExpressions: []corev1.ScopedResourceSelectorRequirement{
			{ScopeName: corev1.ResourceQuotaScopePriorityClass, Operator: op, Values: values}}}
	}
	for name, c := range map[string]struct {
		scope    corev1.ResourceQuotaScope
		selector *corev1.ScopeSelector
		in, out  *corev1.Pod
	}{
		"Terminating":    {scope: corev1.ResourceQuotaScopeTerminating, in: bounded, out: newPod("p", "cpu=1")},
		"NotTerminating": {scope: corev1.ResourceQuotaScopeNotTerminating, in: newPod("p", "cpu=1"), out: bounded},
		"BestEffort":     {scope: corev1.ResourceQuotaScopeBestEffort, in: newPod("p"), out: newPod("p", "cpu=1")},
		"NotBestEffort":  {scope: corev1.ResourceQuotaScopeNotBestEffort, in: newPod("p", "cpu=1"), out: newPod("p")},
		"PriorityClass":  {scope: corev1.ResourceQuotaScopePriorityClass, in: urgent, out: newPod("p")},
		"In":             {selector: selector(corev1.ScopeSelectorOpIn, "high", "higher"), in: urgent, out: newPod("p")},
		"NotIn":          {selector: selector(corev1.ScopeSelectorOpNotIn, "high"), in: newPod("p"), out: urgent},
		"DoesNotExist":   {selector: selector(corev1.ScopeSelectorOpDoesNotExist), in: newPod("p"), out: urgent},
		"CrossNamespace": {scope: corev1.ResourceQuotaScopeCrossNamespacePodAffinity, in: far, out: newPod("p")},
	} {
		t.Run(name, func(t *testing.T) {
			q := newQuota("pods=0")
			q.Spec.ScopeSelector = c.selector
			if c.scope != "" {
				q.Spec.Scopes = []corev1.ResourceQuotaScope{c.scope}
			}
			w := newWorld(t, q)
			refused(t, w.create(c.in.DeepCopy()), "exceeded quota: q, requested: pods=1, used: pods=0, limited: pods=0")
			admitted(t, w.create(c.out.DeepCopy()))
		})
	}
}

func TestConcurrentCreatesMeetTheQuota(t *testing.T) {
	w := newWorld(t, newQuota("pods=10", "count/pods=10", "cpu=100"))
	var made atomic.Int32
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			if err := w.create(newPod(fmt.Sprintf("p%d", i), "cpu=1")); err == nil {
				made.Add(1)
			} else if !apierrors.IsForbidden(err) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if made.Load() != 10 {
		t.Errorf("%d pods were made, want 10", made.Load())
	}
}

func TestUnknownOutcomes(t *testing.T) {
	w := newWorld(t, newQuota("pods=1"))
	admitted(t, w.try(&admission.Attributes{Operation: admission.Create, Object: newPod("a")}, admission.Unknown))
	refused(t, w.create(newPod("b")), "exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1")
	if w.get("pods", "a") == nil {
		t.Fatal("the refusal did not wait for what stood in the way")
	}
	admitted(t, w.put(fsm.Delete, newPod("a")))
	admitted(t, w.try(&admission.Attributes{Operation: admission.Create, Object: newPod("c")}, admission.Unknown))
	w.late = nil // it never comes
	admitted(t, w.create(newPod("d")))
}

func TestDryRunsTakeNothing(t *testing.T) {
	w := newWorld(t, newQuota("pods=1"))
	dry := func() error {
		return w.try(&admission.Attributes{Operation: admission.Create, Object: newPod("a"), DryRun: true}, admission.Abandoned)
	}
	admitted(t, dry(), dry(), w.create(newPod("b")))
	refused(t, dry(), "exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1")
}

func TestPodsOfLostNodesExpire(t *testing.T) {
	w := newWorld(t, newQuota("pods=1", "count/pods=2"))
	admitted(t, w.create(newPod("a")))
	dying := newPod("a")
	dying.DeletionTimestamp = &metav1.Time{Time: w.now}
	dying.DeletionGracePeriodSeconds = ptr.To[int64](30)
	admitted(t, w.put(fsm.Update, dying))
	refused(t, w.create(newPod("b")), "exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1")
	w.now = w.now.Add(32 * time.Second)
	admitted(t, w.create(newPod("b")), w.put(fsm.Delete, newPod("a")))
	refused(t, w.create(newPod("c")), "exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1")
}

func TestQuotasChange(t *testing.T) {
	w := newWorld(t)
	admitted(t, w.create(newPod("a")), w.put(fsm.Create, newQuota("pods=1")))
	refused(t, w.create(newPod("b")), "used: pods=1, limited: pods=1")
	admitted(t, w.put(fsm.Update, newQuota("pods=2")), w.create(newPod("b")))
	refused(t, w.create(newPod("c")), "used: pods=2, limited: pods=2")
	admitted(t, w.put(fsm.Delete, newQuota("pods=2")), w.create(newPod("c")))
}

// TestNeverOverNeverShort compares the step with a count of what is stored, whatever was written before in whatever way.
func TestNeverOverNeverShort(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const hard = 4
		w := newWorld(t, newQuota(fmt.Sprintf("requests.cpu=%d", hard)))
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			used := int64(0)
			for o := range w.store.View().List("pods", "default") {
				used += o.Value.(*corev1.Pod).Spec.Containers[0].Resources.Requests.Cpu().Value()
			}
			name := rapid.StringMatching("[a-f]").Draw(t, "name")
			cpu := rapid.Int64Range(1, 3).Draw(t, "cpu")
			old := w.get("pods", name)
			p := newPod(name, fmt.Sprintf("cpu=%d", cpu))
			switch {
			case old == nil:
				if err := w.create(p); (err == nil) != (used+cpu <= hard) {
					t.Fatalf("%d are used, %d asked for: %v", used, cpu, err)
				}
			case rapid.Bool().Draw(t, "delete"):
				if err := w.put(fsm.Delete, p); err != nil {
					t.Fatal(err)
				}
			default:
				was := old.(*corev1.Pod).Spec.Containers[0].Resources.Requests.Cpu().Value()
				a := &admission.Attributes{Operation: admission.Update, Subresource: "resize", Object: p, Old: old}
				if err := w.try(a, admission.Committed); (err == nil) != (cpu <= was || used+cpu-was <= hard) {
					t.Fatalf("%d are used, %d become %d: %v", used, was, cpu, err)
				}
			}
		}
	})
}

func TestNoQuotaPreventsARevocation(t *testing.T) {
	w := newWorld(t, &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "q"},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceSecrets: {}}}})
	for name, fits := range map[string]bool{"holt-revoked-a": true, "other": false} {
		secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}
		if err := w.try(&admission.Attributes{Operation: admission.Create, Object: secret}, admission.Committed); (err == nil) != fits {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
