package kinds_test

import (
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/kinds"
)

// TestShareChangesNoContent changes one byte of an encoding at a time, so that two objects differ in one detail.
func TestShareChangesNoContent(t *testing.T) {
	testkit.WithoutRace(t)
	eachKind(t, func(t *testing.T, k *kinds.Kind) {
		obj := k.New()
		filler(1).Fill(obj)
		raw, err := k.Encode(obj)
		if err != nil {
			t.Fatal(err)
		}
		like, _ := k.Decode(raw)
		original := like.DeepCopyObject()
		for i := 0; i < len(raw); i += 1 + len(raw)/100 {
			raw[i] ^= 1
			if v, err := k.Decode(raw); err == nil {
				want, _ := k.Decode(raw)
				kinds.Share(v, like)
				if !reflect.DeepEqual(v, want) {
					t.Fatalf("the change of byte %d was lost", i)
				}
			}
			raw[i] ^= 1
		}
		if !reflect.DeepEqual(like.DeepCopyObject(), original) {
			t.Error("the other object has changed")
		}
	})
}

func TestPodsOfAWorkloadShareTheirTemplate(t *testing.T) {
	store := fsm.New(kinds.Builtin().Schema(), 0)
	var command fsm.Command
	add := func(verb fsm.Verb, name, node string) {
		raw, _ := (&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, ManagedFields: []metav1.ManagedFieldsEntry{{FieldsV1: metav1.NewFieldsV1("{}")}}},
			Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{
				Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{"cpu": resource.MustParse("1")}}}}},
		}).Marshal()
		command.Ops = append(command.Ops, fsm.Op{Verb: verb, Resource: "pods", Namespace: "n", Name: name, Raw: raw})
	}
	add(fsm.Create, "web-b", "")
	add(fsm.Create, "web-a", "")
	add(fsm.Create, "web-c", "one")
	add(fsm.Update, "web-c", "two")
	data, _ := command.Encode()
	results, err := store.Apply(1, data)
	if err != nil {
		t.Fatal(err)
	}
	first := results[0].Object.Value.(*corev1.Pod)
	for _, r := range results[1:] {
		p := r.Object.Value.(*corev1.Pod)
		if &p.Spec.Containers[0] != &first.Spec.Containers[0] || p.ManagedFields[0].FieldsV1 != first.ManagedFields[0].FieldsV1 {
			t.Errorf("%s at revision %s has its own copy", p.Name, p.ResourceVersion)
		}
	}
}
