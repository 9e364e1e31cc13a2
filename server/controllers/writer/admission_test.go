package writer_test

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/writer"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
)

// TestAdmissionLearnsWhatBecameOfIt has one creation of each fate, all in one batch but the lost one.
func TestAdmissionLearnsWhatBecameOfIt(t *testing.T) {
	c := ct.New(t)
	fates := map[string][]admission.Outcome{}
	refusal := errors.New("refused")
	admit := func(_ context.Context, _ *kinds.Kind, obj fsm.Value, validate func() error) (*admission.Attributes, error) {
		name := obj.GetName()
		a := &admission.Attributes{}
		a.OnDecided(func(o admission.Outcome) { fates[name] = append(fates[name], o) })
		if name == "refused" {
			return a, refusal
		}
		return a, validate()
	}
	w := writer.New(c.Kinds, c.Store.View, c, managedfields.New(), admit)
	note := func(name string) controllers.Change {
		return controllers.Change{Verb: controllers.Create, Resource: "configmaps",
			Object: &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}}
	}
	invalid := controllers.Change{Verb: controllers.Create, Resource: "pods",
		Object: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "invalid"}}}
	c.Create(note("there").Object)
	errs := w.Write(context.Background(), "test", []controllers.Change{note("made"), note("refused"), note("there"), invalid})
	if errs[0] != nil || !errors.Is(errs[1], refusal) || !errors.Is(errs[2], fsm.ErrExists) || errs[3] == nil {
		t.Error(errs)
	}
	c.Refuse = func([]fsm.Op) error { return errors.New("no quorum") }
	if errs := w.Write(context.Background(), "test", []controllers.Change{note("lost")}); errs[0] == nil {
		t.Error("a failed proposal is reported as carried out")
	}
	want := map[string][]admission.Outcome{
		"made": {admission.Committed}, "refused": {admission.Abandoned}, "there": {admission.Abandoned},
		"invalid": {admission.Abandoned}, "lost": {admission.Unknown},
	}
	if d := cmp.Diff(want, fates); d != "" {
		t.Error(d)
	}
}

// TestRefusalsAreTold has a control loop make what a quota has no room for: its owner's events say so.
func TestRefusalsAreTold(t *testing.T) {
	c := ct.New(t)
	admit := func(_ context.Context, k *kinds.Kind, obj fsm.Value, _ func() error) (*admission.Attributes, error) {
		a := &admission.Attributes{Kind: k, Object: obj}
		if k.Resource == "pods" {
			return a, a.Forbid(errors.New("exceeded quota: q"))
		}
		return a, nil
	}
	w := writer.New(c.Kinds, c.Store.View, c, managedfields.New(), admit)
	owner := &corev1.ReplicationController{ObjectMeta: metav1.ObjectMeta{Name: "rc"}, Spec: corev1.ReplicationControllerSpec{
		Template: &corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"a": "b"}}, Spec: ct.Pod("p", nil).Spec}}}
	c.Create(owner)
	pod := ct.Pod("p", nil)
	pod.Namespace = "default"
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(ct.Get[*corev1.ReplicationController](c, "rc"),
		corev1.SchemeGroupVersion.WithKind("ReplicationController"))}
	other := pod.DeepCopy()
	other.Name = "q" // of which there may be hundreds: one is enough to tell why
	for range 2 {
		errs := w.Write(context.Background(), "loop", []controllers.Change{{Verb: controllers.Create, Resource: "pods", Object: pod},
			{Verb: controllers.Create, Resource: "pods", Object: other}})
		if errs[0] == nil {
			t.Fatal("the pod was made")
		}
	}
	events := ct.List[*corev1.Event](c)
	if len(events) != 1 || events[0].InvolvedObject.Name != "rc" || events[0].Reason != "FailedCreate" || events[0].Count != 2 ||
		events[0].Message != `Error creating: pods "p" is forbidden: exceeded quota: q` {
		t.Errorf("events: %+v", events)
	}
}
