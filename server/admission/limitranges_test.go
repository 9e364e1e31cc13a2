package admission_test

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

// state is a store with objects, in front of which chains are tried.
type state struct {
	t     *testing.T
	kinds *kinds.Registry
	store *fsm.Store
	index uint64
}

func newState(t *testing.T, objs ...fsm.Value) *state {
	t.Helper()
	r := registry()
	s := &state{t: t, kinds: r, store: fsm.New(r.Schema(), 0)}
	for _, obj := range objs {
		s.put(fsm.Create, obj)
	}
	return s
}

// registry has the built-in kinds, and those of classes that are not among them.
func registry() *kinds.Registry {
	builtin := kinds.Builtin()
	all := builtin.Served()
	for gvk, obj := range map[schema.GroupVersionKind]fsm.Value{
		storagev1.SchemeGroupVersion.WithKind("StorageClass"):    &storagev1.StorageClass{},
		networkingv1.SchemeGroupVersion.WithKind("IngressClass"): &networkingv1.IngressClass{},
		networkingv1.SchemeGroupVersion.WithKind("Ingress"):      &networkingv1.Ingress{},
		nodev1.SchemeGroupVersion.WithKind("RuntimeClass"):       &nodev1.RuntimeClass{},
	} {
		if builtin.Of(obj) == nil {
			plural, _ := meta.UnsafeGuessKindToResource(gvk)
			all = append(slices.Clone(all), &kinds.Kind{GVK: gvk, Resource: plural.Resource, Namespaced: gvk.Kind == "Ingress",
				New: func() fsm.Value { return reflect.New(reflect.TypeOf(obj).Elem()).Interface().(fsm.Value) }})
		}
	}
	return kinds.NewRegistry(all...)
}

func (s *state) put(verb fsm.Verb, obj fsm.Value) {
	s.t.Helper()
	k := s.kinds.Of(obj)
	raw, err := k.Encode(obj)
	if err != nil {
		s.t.Fatal(err)
	}
	key := k.Key(obj.GetNamespace(), obj.GetName())
	data, err := fsm.Command{Ops: []fsm.Op{{Verb: verb, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw}}}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	s.index++
	results, err := s.store.Apply(s.index, data)
	if err != nil || results[0].Err != nil {
		s.t.Fatal(err, results)
	}
}

// create passes obj through the steps as a new object, defaulted as the API does.
func (s *state) create(obj fsm.Value, steps ...admission.Step) error {
	k := s.kinds.Of(obj)
	if k.Default != nil {
		k.Default(obj)
	}
	return s.run(&admission.Attributes{Operation: admission.Create, Object: obj}, steps...)
}

func (s *state) update(old, obj fsm.Value, steps ...admission.Step) error {
	return s.run(&admission.Attributes{Operation: admission.Update, Object: obj, Old: old}, steps...)
}

func (s *state) run(a *admission.Attributes, steps ...admission.Step) error {
	a.Kind = s.kinds.Of(a.Object)
	a.Namespace = a.Object.GetNamespace()
	a.Name = a.Object.GetName()
	a.View = s.store.View()
	return admission.Run(context.Background(), steps, a)
}

func list(pairs ...string) corev1.ResourceList {
	l := corev1.ResourceList{}
	for _, pair := range pairs {
		name, amount, _ := strings.Cut(pair, "=")
		l[corev1.ResourceName(name)] = resource.MustParse(amount)
	}
	return l
}

func pod(name string, containers ...corev1.ResourceRequirements) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	for i, r := range containers {
		p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: string(rune('a' + i)), Image: "x", Resources: r})
	}
	return p
}

func needs(requests, limits corev1.ResourceList) corev1.ResourceRequirements {
	return corev1.ResourceRequirements{Requests: requests, Limits: limits}
}

func limitRange(items ...corev1.LimitRangeItem) *corev1.LimitRange {
	return &corev1.LimitRange{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "limits"},
		Spec: corev1.LimitRangeSpec{Limits: items}}
}

func TestLimitRangesFillIn(t *testing.T) {
	s := newState(t, limitRange(corev1.LimitRangeItem{Type: corev1.LimitTypeContainer,
		Default: list("cpu=500m", "memory=512Mi"), DefaultRequest: list("cpu=100m", "memory=256Mi")}))
	p := pod("p", needs(nil, nil), needs(list("cpu=200m"), list("memory=1Gi")))
	p.Spec.InitContainers = []corev1.Container{{Name: "i", Image: "x"}}
	if err := s.create(p, admission.LimitRangeDefaults()); err != nil {
		t.Fatal(err)
	}
	equal := func(got, want corev1.ResourceList) {
		t.Helper()
		a, _ := json.Marshal(got)
		b, _ := json.Marshal(want)
		if d := cmp.Diff(string(b), string(a)); d != "" {
			t.Error(d)
		}
	}
	first := p.Spec.Containers[0].Resources
	second := p.Spec.Containers[1].Resources
	init := p.Spec.InitContainers[0].Resources
	equal(first.Requests, list("cpu=100m", "memory=256Mi"))
	equal(first.Limits, list("cpu=500m", "memory=512Mi"))
	equal(second.Requests, list("cpu=200m", "memory=1Gi"))
	equal(second.Limits, list("cpu=500m", "memory=1Gi"))
	equal(init.Requests, list("cpu=100m", "memory=256Mi"))
	want := "LimitRanger plugin set: cpu, memory request for container a; cpu, memory limit for container a; " +
		"cpu limit for container b; cpu, memory request for init container i; cpu, memory limit for init container i"
	if got := p.Annotations["kubernetes.io/limit-ranger"]; got != want {
		t.Error(cmp.Diff(want, got))
	}
	if p.Status.QOSClass != corev1.PodQOSBurstable {
		t.Error(p.Status.QOSClass)
	}
}

func TestLimitRangesHold(t *testing.T) {
	container := func(i corev1.LimitRangeItem) corev1.LimitRangeItem {
		i.Type = corev1.LimitTypeContainer
		return i
	}
	whole := func(i corev1.LimitRangeItem) corev1.LimitRangeItem {
		i.Type = corev1.LimitTypePod
		return i
	}
	claims := func(i corev1.LimitRangeItem) corev1.LimitRangeItem {
		i.Type = corev1.LimitTypePersistentVolumeClaim
		return i
	}
	claim := func(size string) fsm.Value {
		return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "c"},
			Spec: corev1.PersistentVolumeClaimSpec{Resources: corev1.VolumeResourceRequirements{Requests: list("storage=" + size)}}}
	}
	sidecar := pod("p", needs(list("cpu=1"), nil))
	always := corev1.ContainerRestartPolicyAlways
	sidecar.Spec.InitContainers = []corev1.Container{
		{Name: "s", Image: "x", RestartPolicy: &always, Resources: needs(list("cpu=1"), nil)},
		{Name: "i", Image: "x", Resources: needs(list("cpu=3"), nil)},
	}
	for name, c := range map[string]struct {
		item corev1.LimitRangeItem
		obj  fsm.Value
		want string // empty: admitted
	}{
		"within":             {container(corev1.LimitRangeItem{Min: list("cpu=1"), Max: list("cpu=2")}), pod("p", needs(list("cpu=1"), list("cpu=2"))), ""},
		"no request":         {container(corev1.LimitRangeItem{Min: list("cpu=1")}), pod("p", needs(nil, nil)), "minimum cpu usage per Container is 1.  No request is specified"},
		"request below":      {container(corev1.LimitRangeItem{Min: list("cpu=1")}), pod("p", needs(list("cpu=500m"), nil)), "minimum cpu usage per Container is 1, but request is 500m"},
		"limit below":        {container(corev1.LimitRangeItem{Min: list("memory=2Gi")}), pod("p", needs(list("memory=2Gi"), list("memory=1Gi"))), "minimum memory usage per Container is 2Gi, but limit is 1Gi"},
		"no limit":           {container(corev1.LimitRangeItem{Max: list("cpu=1")}), pod("p", needs(list("cpu=1"), nil)), "maximum cpu usage per Container is 1.  No limit is specified"},
		"limit above":        {container(corev1.LimitRangeItem{Max: list("cpu=1")}), pod("p", needs(nil, list("cpu=2"))), "maximum cpu usage per Container is 1, but limit is 2"},
		"request above":      {container(corev1.LimitRangeItem{Max: list("cpu=1")}), pod("p", needs(list("cpu=2"), list("cpu=1"))), "maximum cpu usage per Container is 1, but request is 2"},
		"ratio":              {container(corev1.LimitRangeItem{MaxLimitRequestRatio: list("cpu=2")}), pod("p", needs(list("cpu=500m"), list("cpu=2"))), "cpu max limit to request ratio per Container is 2, but provided ratio is 4.000000"},
		"ratio of nothing":   {container(corev1.LimitRangeItem{MaxLimitRequestRatio: list("cpu=2")}), pod("p", needs(nil, nil)), "cpu max limit to request ratio per Container is 2, but no request is specified or request is 0"},
		"sum of the pod":     {whole(corev1.LimitRangeItem{Max: list("cpu=3")}), pod("p", needs(nil, list("cpu=2")), needs(nil, list("cpu=2"))), "maximum cpu usage per Pod is 3, but limit is 4"},
		"init beside helper": {whole(corev1.LimitRangeItem{Min: list("cpu=5")}), sidecar, "minimum cpu usage per Pod is 5, but request is 4"},
		"small claim":        {claims(corev1.LimitRangeItem{Min: list("storage=2Gi")}), claim("1Gi"), "minimum storage usage per PersistentVolumeClaim is 2Gi, but request is 1Gi"},
		"large claim":        {claims(corev1.LimitRangeItem{Max: list("storage=2Gi")}), claim("3Gi"), "maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 3Gi"},
		"right claim":        {claims(corev1.LimitRangeItem{Min: list("storage=1Gi"), Max: list("storage=2Gi")}), claim("2Gi"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			err := newState(t, limitRange(c.item)).create(c.obj, admission.LimitRanges())
			switch {
			case c.want == "" && err != nil, c.want != "" && (!apierrors.IsForbidden(err) || !strings.HasSuffix(err.Error(), ": "+c.want)):
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
