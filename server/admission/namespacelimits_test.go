package admission_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

// limited is a store behind the step NamespaceLimits.
type limited struct {
	*world
	kinds *kinds.Registry
	step  admission.Step
}

func newLimited() *limited {
	w := newWorld("10.43.0.0/16", admission.DefaultNodePorts)
	return &limited{w, kinds.Builtin(), admission.NamespaceLimits(w.store)}
}

// admit runs the step for a create or an update of the object. commit stores the object, and ends the attempt.
func (l *limited) admit(obj fsm.Value, subresource string) (a *admission.Attributes, commit func() error, err error) {
	k := l.kinds.Of(obj)
	a = &admission.Attributes{Operation: admission.Create, Kind: k, Namespace: obj.GetNamespace(), Object: obj, Subresource: subresource}
	op := fsm.Op{Verb: fsm.Create, Resource: k.StoredAs(), Namespace: obj.GetNamespace(), Name: obj.GetName()}
	if old, ok := l.store.View().Get(op.Key()); ok {
		a.Operation = admission.Update
		a.Old = old.Value
		op.Verb = fsm.Update
		obj.SetResourceVersion(old.Value.GetResourceVersion())
	}
	return a, func() (err error) {
		defer a.Decide(admission.Committed)
		if op.Raw, err = k.Encode(obj); err != nil {
			return err
		}
		return l.store1(op)
	}, l.step(context.Background(), a)
}

func (l *limited) write(obj fsm.Value, subresource string) error {
	_, commit, err := l.admit(obj, subresource)
	if err != nil {
		return err
	}
	return commit()
}

func (l *limited) set(name, value string) error {
	meta := metav1.ObjectMeta{Name: "default", Annotations: map[string]string{limits.Prefix + name: value}}
	return l.write(&corev1.Namespace{ObjectMeta: meta}, "")
}

func wantExceeded(t *testing.T, err error, limit string) {
	t.Helper()
	if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "namespace default limits.holt.dev/"+limit+"=") {
		t.Errorf("got %v, want a refusal that names the annotation of %s", err, limit)
	}
}

func TestConcurrentWritesNeverExceedALimit(t *testing.T) {
	l := newLimited()
	testkit.Must(t, l.set("services", "50"))
	var wg sync.WaitGroup
	var admitted atomic.Int32
	commits := make(chan func() error, 200)
	for i := range cap(commits) {
		wg.Go(func() {
			if _, commit, err := l.admit(service(fmt.Sprint("s", i), ""), ""); err == nil {
				admitted.Add(1)
				commits <- commit
			}
		})
	}
	wg.Wait()
	if admitted.Load() != 50 {
		t.Fatalf("%d writes in flight, want 50", admitted.Load())
	}
	for range 50 {
		testkit.Must(t, (<-commits)())
	}
	wantExceeded(t, l.write(service("more", ""), ""), "services")

	other := service("more", "")
	other.Namespace = "other"
	testkit.Must(t, l.write(other, ""))
	testkit.Must(t, l.set("services", "51"))
	for _, outcome := range []admission.Outcome{admission.Abandoned, admission.Unknown} {
		a, _, err := l.admit(service("more", ""), "")
		testkit.Must(t, err)
		a.Decide(outcome)
	}
	testkit.Must(t, l.write(service("more", ""), ""))
}

func TestANamespaceBeyondALimitRefusesOnlyGrowth(t *testing.T) {
	l := newLimited()
	testkit.Must(t, l.write(service("s", "", 30001, 30002, 30003), ""))
	testkit.Must(t, l.set("node-ports", "1"))
	testkit.Must(t, l.write(service("s", "", 30004, 30005, 30006), ""))
	testkit.Must(t, l.write(service("s", "", 30001, 30002), ""))
	wantExceeded(t, l.write(service("s", "", 30001, 30002, 30003), ""), "node-ports")
	wantExceeded(t, l.write(service("s", "", 30001, 30002, 30003), "status"), "node-ports")

	testkit.Must(t, l.set("bytes", "0"))
	longer := service("s", "", 30001, 30002)
	longer.Labels = map[string]string{"a": "b"}
	wantExceeded(t, l.write(longer, ""), "bytes")
	testkit.Must(t, l.write(longer, "status"))
	meta := metav1.ObjectMeta{Namespace: "default", Name: "a"}
	testkit.Must(t, l.write(&corev1.Event{ObjectMeta: meta}, ""))
	testkit.Must(t, l.write(&corev1.Pod{ObjectMeta: meta}, ""))

	testkit.Must(t, l.set("pending-pods", "0"))
	testkit.Must(t, l.write(&corev1.Pod{ObjectMeta: meta, Status: corev1.PodStatus{Phase: corev1.PodPending}}, "status"))
}

func TestAFullNamespaceStillTakesRevocations(t *testing.T) {
	l := newLimited()
	meta := metav1.ObjectMeta{Name: "kube-system", Annotations: map[string]string{limits.Prefix + "bytes": "0"}}
	testkit.Must(t, l.write(&corev1.Namespace{ObjectMeta: meta}, ""))
	for name, fits := range map[string]bool{"holt-revoked-a": true, "other": false} {
		if err := l.write(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}, ""); (err == nil) != fits {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestALimitPerObjectIsNoSum(t *testing.T) {
	l := newLimited()
	pod := func(name string, containers int) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
			Spec: corev1.PodSpec{Containers: make([]corev1.Container, containers)}}
	}
	testkit.Must(t, l.write(pod("a", 100), ""))
	testkit.Must(t, l.write(pod("b", 100), ""))
	wantExceeded(t, l.write(pod("c", 101), ""), "containers-per-pod")
	debugged := pod("a", 100)
	debugged.Spec.EphemeralContainers = make([]corev1.EphemeralContainer, 1)
	wantExceeded(t, l.write(debugged, "ephemeralcontainers"), "containers-per-pod")
}

func TestAnnotationsOfLimitsAreChecked(t *testing.T) {
	l := newLimited()
	for _, bad := range [][2]string{{"byte", "1"}, {"bytes", ""}, {"bytes", "-1"}, {"bytes", "1GB"},
		{"bytes", "0.5"}, {"bytes", "1e999999999"}} {
		if err := l.set(bad[0], bad[1]); !apierrors.IsForbidden(err) {
			t.Errorf("%s=%s: got %v", bad[0], bad[1], err)
		}
	}
	for _, good := range []string{"1Gi", "1.5Gi", "20k"} {
		testkit.Must(t, l.set("bytes", good))
	}
}

func TestThreeNamespacesDoNotTakeAllNodePorts(t *testing.T) {
	l := newLimited()
	for _, name := range []string{"a", "b", "default", "late"} {
		testkit.Must(t, l.write(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, ""))
	}
	next := admission.DefaultNodePorts.First
	take := func(namespace string, count int) error {
		svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint("s", next)}}
		for i := range int32(count) {
			svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{NodePort: next + i})
		}
		err := l.write(svc, "")
		if err == nil {
			next += int32(count)
		}
		return err
	}
	testkit.Must(t, take("a", 1000))
	testkit.Must(t, take("b", 1000))
	testkit.Must(t, take("default", 492))
	wantExceeded(t, take("default", 1), "node-port-share")
	testkit.Must(t, take("late", 100))
	testkit.Must(t, l.set("node-port-share", "500"))
	testkit.Must(t, take("default", 8))
}
