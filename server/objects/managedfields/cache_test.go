package managedfields_test

import (
	"fmt"
	"math/rand"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
)

// edits returns functions that each change one place of v. They draw from few values, so that shapes repeat.
func edits(v reflect.Value, r *rand.Rand) (all []func()) {
	set := func(values ...any) []func() {
		return []func(){func() { v.Set(reflect.ValueOf(values[r.Intn(len(values))]).Convert(v.Type())) }}
	}
	if !v.CanSet() {
		return nil
	}
	switch v.Interface().(type) {
	case metav1.TypeMeta, []metav1.ManagedFieldsEntry:
		return nil
	case metav1.Time:
		return set(metav1.Time{}, metav1.Unix(1, 0), metav1.Unix(1, 5), metav1.Unix(2, 0))
	case resource.Quantity:
		return set(resource.Quantity{}, resource.MustParse("0"), resource.MustParse("1"), resource.MustParse("1000m"))
	case intstr.IntOrString:
		return set(intstr.FromInt32(0), intstr.FromInt32(1), intstr.FromString("1"))
	case map[string]string:
		return set(map[string]string{}, map[string]string{"a": "1"}, map[string]string{"a": "2"}, map[string]string{"b": "1"})
	case []byte:
		return set([]byte(`"a"`), []byte(`"\u0061"`), []byte(`{"a":1}`), []byte(`{"b":1}`))
	}
	switch v.Kind() {
	case reflect.String:
		return set("", "a", "b", "c")
	case reflect.Int32, reflect.Int64:
		return set(0, 1, 2, 3)
	case reflect.Bool:
		return set(false, true)
	case reflect.Struct:
		for i := range v.NumField() {
			all = append(all, edits(v.Field(i), r)...)
		}
	case reflect.Pointer:
		all = append(edits(v.Elem(), r), v.SetZero)
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, edits(v.Index(i), r)...)
		}
		if n := v.Len(); n > 0 {
			all = append(all, func() { reflect.Swapper(v.Interface())(0, n-1) }, func() { v.SetLen(n - 1) })
		}
	}
	return all
}

// edited returns a copy of obj with the edit of that number.
func edited(obj fsm.Value, number int, r *rand.Rand) fsm.Value {
	obj = obj.DeepCopyObject().(fsm.Value)
	all := edits(reflect.ValueOf(obj).Elem(), r)
	all[number%len(all)]()
	return obj
}

// trackBoth updates obj with tracker, and compares the result with that of a tracker without a cache, times included.
func trackBoth(t *testing.T, tracker *managedfields.Tracker, k *kinds.Kind, sub string, live, obj fsm.Value, manager string) {
	t.Helper()
	want := obj.DeepCopyObject().(fsm.Value)
	managedfields.New().Update(k, sub, live, want, manager)
	tracker.Update(k, sub, live, obj, manager)
	w := want.GetManagedFields()
	g := obj.GetManagedFields()
	if !reflect.DeepEqual(w, g) {
		t.Fatalf("other than the library: %s", cmp.Diff(w, g))
	}
}

// Each series of updates differs in one place only, so a value that the shape wrongly leaves out gives a wrong result.
func TestCachedUpdatesEqualTheLibrarys(t *testing.T) {
	testkit.WithoutRace(t)
	eachKind(t, func(t *testing.T, k *kinds.Kind) {
		synctest.Test(t, func(t *testing.T) {
			tracker := managedfields.New()
			r := rand.New(rand.NewSource(1))
			for seed := range int64(8) {
				base := random(k, seed)
				number := r.Int()
				for range 4 {
					live := edited(base, number, r)
					trackBoth(t, tracker, k, "", nil, live, "a")
					trackBoth(t, tracker, k, "", live, edited(live, number, r), "b")
				}
			}
		})
	})
}

func TestCachedUpdatesOfEachFieldOfAPod(t *testing.T) {
	testkit.WithoutRace(t)
	synctest.Test(t, func(t *testing.T) {
		tracker := managedfields.New()
		k := kind(t, "pods")
		r := rand.New(rand.NewSource(1))
		base := samplePod()
		base.UID = "1"
		base.Finalizers = []string{"a", "b"}
		base.Spec.Containers[0].LivenessProbe = &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{}}}
		base.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{
			EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: &resource.Quantity{}}}}}
		for number := range edits(reflect.ValueOf(base).Elem(), r) {
			for range 10 {
				live := edited(base, number, r)
				trackBoth(t, tracker, k, "", nil, live, "a")
				trackBoth(t, tracker, k, "", live, edited(live, number, r), "b")
			}
		}
	})
}

func TestCachedUpdatesKeepTimesAndOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := managedfields.New()
		k := kind(t, "pods")
		r := rand.New(rand.NewSource(1))
		for range 300 {
			live := samplePod()
			trackBoth(t, tracker, k, "", nil, live, "m0")
			live.UID = "1"
			for range 4 {
				<-time.After(time.Duration(r.Intn(2)) * time.Second)
				obj := live.DeepCopy()
				obj.Labels[fmt.Sprint(r.Intn(2))] = fmt.Sprint(r.Intn(2))
				switch r.Intn(12) {
				case 0:
					obj.ManagedFields = nil
				case 1:
					obj.ManagedFields = []metav1.ManagedFieldsEntry{}
				}
				trackBoth(t, tracker, k, []string{"", "", "", "status"}[r.Intn(4)], live, obj, fmt.Sprint("m", r.Intn(2)))
				live = obj
			}
		}
	})
}

func TestAKnownShapeSkipsTheLibrary(t *testing.T) {
	testkit.WithoutRace(t)
	tracker := managedfields.New()
	k := kind(t, "pods")
	n := 0
	allocations := testing.AllocsPerRun(100, func() {
		n++
		pod := samplePod()
		pod.Name = fmt.Sprint("web", n)
		pod.Labels["app"] = fmt.Sprint(n)
		tracker.Update(k, "", nil, pod, "a")
	})
	if allocations > 50 {
		t.Errorf("a pod of a known shape costs %v allocations", allocations)
	}
}
