package admission_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
)

// outcome checks that err is nil for an empty want, and otherwise a refusal that ends with it.
func outcome(t *testing.T, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil, want != "" && (!apierrors.IsForbidden(err) || !strings.HasSuffix(err.Error(), ": "+want)):
		t.Errorf("got %v, want %q", err, want)
	}
}

func priorityClass(name string, value int32, isDefault bool) *schedulingv1.PriorityClass {
	return &schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Value: value, GlobalDefault: isDefault}
}

func TestPriority(t *testing.T) {
	never := priorityClass("patient", 7, false)
	never.PreemptionPolicy = ptr.To(corev1.PreemptNever)
	classes := []fsm.Value{priorityClass("high", 1000, false), never}
	withDefault := append(classes, priorityClass("usual", 5, true))
	named := func(class string) *corev1.Pod {
		p := pod("p")
		p.Spec.PriorityClassName = class
		return p
	}
	valued := func(class string, value int32) *corev1.Pod {
		p := named(class)
		p.Spec.Priority = &value
		return p
	}
	eager := named("patient")
	eager.Spec.PreemptionPolicy = ptr.To(corev1.PreemptLowerPriority)
	for name, c := range map[string]struct {
		classes []fsm.Value
		pod     *corev1.Pod
		want    string
		class   string
		value   int32
		policy  corev1.PreemptionPolicy
	}{
		"no default":     {classes, named(""), "", "", 0, corev1.PreemptLowerPriority},
		"default":        {withDefault, named(""), "", "usual", 5, corev1.PreemptLowerPriority},
		"named":          {withDefault, named("high"), "", "high", 1000, corev1.PreemptLowerPriority},
		"never preempts": {withDefault, named("patient"), "", "patient", 7, corev1.PreemptNever},
		"right value":    {classes, valued("high", 1000), "", "high", 1000, corev1.PreemptLowerPriority},
		"no such class":  {classes, named("none"), "no PriorityClass with name none was found", "", 0, ""},
		"own value": {classes, valued("", 9), "the integer value of priority (9) must not be provided in pod spec; " +
			"priority admission controller computed 0 from the given PriorityClass name", "", 0, ""},
		"own policy": {classes, eager, "the string value of PreemptionPolicy (PreemptLowerPriority) must not be provided in pod spec; " +
			"priority admission controller computed Never from the given PriorityClass name", "", 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			err := newState(t, c.classes...).create(c.pod, admission.Priority())
			outcome(t, err, c.want)
			if err != nil {
				return
			}
			got := c.pod.Spec
			if got.PriorityClassName != c.class || *got.Priority != c.value || *got.PreemptionPolicy != c.policy {
				t.Errorf("got %s, %d, %s", got.PriorityClassName, *got.Priority, *got.PreemptionPolicy)
			}
			update := named(c.class)
			if err := newState(t).update(c.pod, update, admission.Priority()); err != nil || *update.Spec.Priority != c.value {
				t.Errorf("an update loses the priority: %v", err)
			}
		})
	}
	s := newState(t, withDefault...)
	outcome(t, s.create(priorityClass("second", 1, true), admission.OneDefaultPriority()),
		"PriorityClass usual is already marked as default. Only one default can exist")
	outcome(t, s.create(priorityClass("second", 1, false), admission.OneDefaultPriority()), "")
	outcome(t, s.update(priorityClass("usual", 5, true), priorityClass("usual", 5, true), admission.OneDefaultPriority()), "")
}

func storageClass(name string, age int, isDefault string, expands bool) *storagev1.StorageClass {
	return &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: name,
		CreationTimestamp: metav1.NewTime(time.Unix(int64(1000-age), 0)),
		Annotations:       map[string]string{"storageclass.kubernetes.io/is-default-class": isDefault}}, AllowVolumeExpansion: &expands}
}

func claim(class *string, size string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "c"},
		Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: class,
			Resources: corev1.VolumeResourceRequirements{Requests: list("storage=" + size)}}}
}

func TestClaims(t *testing.T) {
	s := newState(t, storageClass("old", 9, "true", false), storageClass("new", 1, "true", true), storageClass("other", 0, "false", true))
	for _, c := range []struct{ asked, want *string }{{nil, ptr.To("new")}, {ptr.To(""), ptr.To("")}, {ptr.To("old"), ptr.To("old")}} {
		pvc := claim(c.asked, "1Gi")
		if err := s.create(pvc, admission.DefaultStorageClass(), admission.StorageInUseProtection()); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(c.want, pvc.Spec.StorageClassName); d != "" {
			t.Error(d)
		}
		if d := cmp.Diff([]string{"kubernetes.io/pvc-protection"}, pvc.Finalizers); d != "" {
			t.Error(d)
		}
	}
	resize := func(class string, phase corev1.PersistentVolumeClaimPhase, size string) error {
		old := claim(&class, "1Gi")
		next := claim(&class, size)
		old.Status.Phase = phase
		return s.update(old, next, admission.ClaimResize())
	}
	outcome(t, resize("new", corev1.ClaimBound, "2Gi"), "")
	outcome(t, resize("old", corev1.ClaimBound, "1Gi"), "")
	outcome(t, resize("local-path", corev1.ClaimBound, "2Gi"), "")
	outcome(t, resize("new", corev1.ClaimPending, "2Gi"), "Only bound persistent volume claims can be expanded")
	for _, class := range []string{"old", "missing", ""} {
		outcome(t, resize(class, corev1.ClaimBound, "2Gi"), "only dynamically provisioned pvc can be resized and "+
			"the storageclass that provisions the pvc must support resize")
	}
}

func TestDefaultIngressClass(t *testing.T) {
	marked := metav1.ObjectMeta{Name: "usual", Annotations: map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}}
	s := newState(t, &networkingv1.IngressClass{ObjectMeta: marked}, &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "a"}})
	for _, c := range []struct {
		in   networkingv1.Ingress
		want *string
	}{
		{networkingv1.Ingress{}, ptr.To("usual")},
		{networkingv1.Ingress{Spec: networkingv1.IngressSpec{IngressClassName: ptr.To("a")}}, ptr.To("a")},
		{networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{"kubernetes.io/ingress.class": "a"}}}, nil},
	} {
		c.in.Namespace = "default"
		c.in.Name = "i"
		if err := s.create(&c.in, admission.DefaultIngressClass()); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(c.want, c.in.Spec.IngressClassName); d != "" {
			t.Error(d)
		}
	}
}

func TestRuntimeClass(t *testing.T) {
	s := newState(t, &nodev1.RuntimeClass{ObjectMeta: metav1.ObjectMeta{Name: "vm"}, Handler: "vm",
		Overhead: &nodev1.Overhead{PodFixed: list("cpu=250m")},
		Scheduling: &nodev1.Scheduling{NodeSelector: map[string]string{"vm": "yes"},
			Tolerations: []corev1.Toleration{{Key: "vm", Operator: corev1.TolerationOpExists}}}})
	inVM := func(change func(*corev1.PodSpec)) *corev1.Pod {
		p := pod("p")
		p.Spec.RuntimeClassName = ptr.To("vm")
		change(&p.Spec)
		return p
	}
	p := inVM(func(spec *corev1.PodSpec) {
		spec.NodeSelector = map[string]string{"zone": "a"}
		spec.Tolerations = []corev1.Toleration{{Key: "vm", Operator: corev1.TolerationOpEqual, Value: "yes", Effect: corev1.TaintEffectNoSchedule}, {Key: "x", Operator: corev1.TolerationOpExists}}
	})
	outcome(t, s.create(p, admission.RuntimeClass()), "")
	want := corev1.PodSpec{Overhead: list("cpu=250m"), NodeSelector: map[string]string{"zone": "a", "vm": "yes"},
		Tolerations: []corev1.Toleration{{Key: "x", Operator: corev1.TolerationOpExists}, {Key: "vm", Operator: corev1.TolerationOpExists}}}
	got := corev1.PodSpec{Overhead: p.Spec.Overhead, NodeSelector: p.Spec.NodeSelector, Tolerations: p.Spec.Tolerations}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	for _, c := range []struct {
		pod  *corev1.Pod
		want string
	}{
		{inVM(func(spec *corev1.PodSpec) { spec.RuntimeClassName = ptr.To("none") }), `pod rejected: RuntimeClass "none" not found`},
		{inVM(func(spec *corev1.PodSpec) {
			spec.RuntimeClassName = nil
			spec.Overhead = list("cpu=1")
		}),
			"pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"},
		{inVM(func(spec *corev1.PodSpec) { spec.Overhead = list("cpu=1") }), "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"},
		{inVM(func(spec *corev1.PodSpec) { spec.NodeSelector = map[string]string{"vm": "no"} }),
			"conflict: runtimeClass.scheduling.nodeSelector[vm] = yes; pod.spec.nodeSelector[vm] = no"},
	} {
		outcome(t, s.create(c.pod, admission.RuntimeClass()), c.want)
	}
}

func TestNewNodesAreTainted(t *testing.T) {
	taint := corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule}
	for _, have := range [][]corev1.Taint{nil, {taint}} {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n"}, Spec: corev1.NodeSpec{Taints: have}}
		if err := newState(t).create(n, admission.TaintNewNodes()); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff([]corev1.Taint{taint}, n.Spec.Taints); d != "" {
			t.Error(d)
		}
	}
}
