package writepath_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

var (
	registry = kinds.Builtin()
	now      = time.Unix(1000, 0)
)

func newPod(node string, finalizers ...string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p", UID: "u", ResourceVersion: "5", Generation: 1, Finalizers: finalizers},
		Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "c", Image: "i"}}},
	}
}

// terminating returns a pod that was deleted 10 seconds ago, with a grace period of 60.
func terminating(finalizers ...string) *corev1.Pod {
	p := newPod("n", finalizers...)
	p.DeletionTimestamp = &metav1.Time{Time: now.Add(50 * time.Second)}
	p.DeletionGracePeriodSeconds = ptr.To[int64](60)
	return p
}

func TestCreateThenUpdate(t *testing.T) {
	old := terminating()
	old.Generation = 7
	old.Status.Phase = corev1.PodRunning
	k := registry.Of(old)
	tracked := false
	writepath.BeforeCreate(k, old, "new", now.Add(time.Millisecond), func() {
		tracked = old.Spec.RestartPolicy != "" && old.Status.QOSClass == ""
	})
	if !tracked {
		t.Error("fields are not tracked between Default and Prepare")
	}
	if err := writepath.ValidateCreate(k, old); err != nil || old.UID != "new" || !old.CreationTimestamp.Time.Equal(now) ||
		old.ResourceVersion != "" || old.DeletionTimestamp != nil || old.Generation != 1 || old.Status.Phase != corev1.PodPending {
		t.Fatalf("%v: %+v", err, old)
	}
	old.ResourceVersion = "6"
	next := terminating()
	next.Spec.Containers[0].Image = "j"
	if err := errors.Join(writepath.BeforeUpdate(k, next, old, nil), writepath.ValidateUpdate(k, next, old)); err != nil ||
		next.UID != "new" || next.DeletionTimestamp != nil || next.Generation != 2 || next.Status.Phase != corev1.PodPending {
		t.Fatalf("%v: %+v", err, next)
	}
	next.Spec.NodeName = "other"
	if err := writepath.ValidateUpdate(k, next, old); !apierrors.IsInvalid(err) {
		t.Errorf("changing an immutable field: %v", err)
	}
}

func TestBeforeDelete(t *testing.T) {
	grace := metav1.NewDeleteOptions
	plain := &metav1.DeleteOptions{}
	policy := func(p metav1.DeletionPropagation) *metav1.DeleteOptions {
		return &metav1.DeleteOptions{PropagationPolicy: &p}
	}
	job := func(finalizers ...string) fsm.Value {
		return &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Finalizers: finalizers}}
	}
	ended := terminating()
	ended.Status.Phase = corev1.PodFailed
	hasty := func(p *corev1.Pod) fsm.Value {
		p.Spec.TerminationGracePeriodSeconds = ptr.To[int64](0)
		return p
	}
	for name, tc := range map[string]struct {
		old  fsm.Value
		opts *metav1.DeleteOptions
		want string
	}{
		"unbound":        {newPod(""), grace(9), "removed"},
		"bound":          {newPod("n"), plain, "in 30s, grace 30, []"},
		"forced":         {newPod("n"), grace(0), "removed"},
		"no own grace":   {hasty(newPod("n")), plain, "removed"},
		"more than own":  {hasty(newPod("n")), grace(60), "in 1m0s, grace 60, []"},
		"again, no own":  {hasty(terminating()), plain, "in 50s, grace 60, []"},
		"negative grace": {newPod("n"), grace(-5), "in 1s, grace 1, []"},
		"finalizer":      {newPod("", "a/b"), plain, "in 0s, grace 0, [a/b]"},
		"again":          {terminating(), plain, "in 50s, grace 60, []"},
		"again, longer":  {terminating(), grace(90), "in 50s, grace 60, []"},
		"again, shorter": {terminating(), grace(15), "in 5s, grace 15, []"},
		"again, elapsed": {terminating(), grace(5), "in 0s, grace 1, []"},
		"again, forced":  {terminating("a/b"), grace(0), "in 0s, grace 0, [a/b]"},
		"again, ended":   {ended, plain, "removed"},
		"default policy": {job(), plain, "in 0s, grace 0, [orphan]"},
		"stored policy":  {job("foregroundDeletion"), plain, "in 0s, grace 0, [foregroundDeletion]"},
		"background":     {job("orphan"), policy("Background"), "removed"},
		"foreground":     {job("orphan", "a/b"), policy("Foreground"), "in 0s, grace 0, [a/b foregroundDeletion]"},
		"namespace":      {&corev1.Namespace{Spec: corev1.NamespaceSpec{Finalizers: []corev1.FinalizerName{"kubernetes"}}}, plain, "in 0s, grace 0, []"},
		"other UID":      {newPod(""), metav1.NewPreconditionDeleteOptions("x"), "Conflict"},
		"other version":  {newPod(""), metav1.NewRVDeletionPrecondition("4"), "Conflict"},
		"same version":   {newPod(""), metav1.NewRVDeletionPrecondition("5"), "removed"},
		"bad version":    {newPod(""), metav1.NewRVDeletionPrecondition("x"), "Invalid"},
	} {
		before := tc.old.DeepCopyObject()
		got := "removed"
		d, err := writepath.BeforeDelete(registry.Of(tc.old), tc.old, tc.opts, now)
		if err != nil {
			got = string(apierrors.ReasonForError(err))
		} else if !d.Remove {
			o := d.Object
			got = fmt.Sprintf("in %v, grace %d, %v", o.GetDeletionTimestamp().Sub(now), *o.GetDeletionGracePeriodSeconds(), o.GetFinalizers())
		}
		if _, pod := tc.old.(*corev1.Pod); pod && err == nil && (d.Object == nil || d.Object.GetDeletionTimestamp() == nil) {
			t.Errorf("%s: the pod's last state has no deletionTimestamp", name)
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		if !equality.Semantic.DeepEqual(before, tc.old) {
			t.Errorf("%s: the stored object was changed", name)
		}
	}
}
