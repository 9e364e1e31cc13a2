package podsecurity_test

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/admission/podsecurity"
	"github.com/holt-project/holt/server/kinds"
)

func namespace(labels ...string) *corev1.Namespace {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "n", Labels: map[string]string{}}}
	for _, l := range labels {
		key, value, _ := strings.Cut(l, "=")
		ns.Labels["pod-security.kubernetes.io/"+key] = value
	}
	return ns
}

func plain() *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: "p"},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "x"}}}}
}

func privileged(name string) *corev1.Pod {
	p := plain()
	p.Name = name
	p.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Privileged: ptr.To(true)}
	return p
}

// run passes an attempt through the step in a cluster that has the objects, and returns the warnings.
func run(t *testing.T, a *admission.Attributes, objs ...fsm.Value) ([]string, error) {
	t.Helper()
	reg := kinds.Builtin()
	store := fsm.New(reg.Schema(), 0)
	var ops []fsm.Op
	for _, obj := range objs {
		k := reg.Of(obj)
		raw, err := k.Encode(obj)
		if err != nil {
			t.Fatal(err)
		}
		key := k.Key(obj.GetNamespace(), obj.GetName())
		ops = append(ops, fsm.Op{Verb: fsm.Create, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw})
	}
	data, err := fsm.Command{Ops: ops}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Apply(1, data); err != nil {
		t.Fatal(err)
	}
	e, err := podsecurity.New()
	if err != nil {
		t.Fatal(err)
	}
	a.Kind = reg.Of(a.Object)
	a.Namespace = a.Object.GetNamespace()
	a.Name = a.Object.GetName()
	a.View = store.View()
	err = e.Step(context.Background(), a)
	return a.Warnings, err
}

func TestStandardsHold(t *testing.T) {
	const privilegedText = `privileged (container "c" must not set securityContext.privileged=true)`
	restrictedText := `allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), ` +
		`unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), ` +
		`runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), ` +
		`seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")`
	deployment := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: "d"},
		Spec: appsv1.DeploymentSpec{Template: corev1.PodTemplateSpec{Spec: privileged("").Spec}}}
	newImage := privileged("p")
	newImage.Spec.Containers[0].Image = "y"
	for name, c := range map[string]struct {
		labels   []string
		attempt  admission.Attributes
		refused  string
		warnings []string
	}{
		"nothing asked":    {nil, admission.Attributes{Operation: admission.Create, Object: privileged("p")}, "", nil},
		"baseline holds":   {[]string{"enforce=baseline"}, admission.Attributes{Operation: admission.Create, Object: privileged("p")}, `violates PodSecurity "baseline:latest": ` + privilegedText, nil},
		"baseline passes":  {[]string{"enforce=baseline"}, admission.Attributes{Operation: admission.Create, Object: plain()}, "", nil},
		"restricted holds": {[]string{"enforce=restricted", "enforce-version=v1.30"}, admission.Attributes{Operation: admission.Create, Object: plain()}, `violates PodSecurity "restricted:v1.30": ` + restrictedText, nil},
		"warned":           {[]string{"enforce=baseline", "warn=restricted"}, admission.Attributes{Operation: admission.Create, Object: plain()}, "", []string{`would violate PodSecurity "restricted:latest": ` + restrictedText}},
		"template":         {[]string{"enforce=baseline"}, admission.Attributes{Operation: admission.Create, Object: deployment}, "", []string{`would violate PodSecurity "baseline:latest": ` + privilegedText}},
		"unreadable label": {[]string{"enforce=none"}, admission.Attributes{Operation: admission.Create, Object: plain()}, `violates PodSecurity "restricted:latest": ` + restrictedText, nil},
		"status":           {[]string{"enforce=baseline"}, admission.Attributes{Operation: admission.Update, Subresource: "status", Object: privileged("p"), Old: privileged("p")}, "", nil},
		"insignificant":    {[]string{"enforce=baseline"}, admission.Attributes{Operation: admission.Update, Object: privileged("p"), Old: privileged("p")}, "", nil},
		"another image":    {[]string{"enforce=baseline"}, admission.Attributes{Operation: admission.Update, Object: newImage, Old: privileged("p")}, `violates PodSecurity "baseline:latest": ` + privilegedText, nil},
	} {
		t.Run(name, func(t *testing.T) {
			warnings, err := run(t, &c.attempt, namespace(c.labels...))
			if c.refused == "" && err != nil || c.refused != "" && (!apierrors.IsForbidden(err) || !strings.HasSuffix(err.Error(), ": "+c.refused)) {
				t.Errorf("got %v, want %q", err, c.refused)
			}
			if d := cmp.Diff(c.warnings, warnings); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestNamespaces(t *testing.T) {
	if _, err := run(t, &admission.Attributes{Operation: admission.Create, Object: namespace("enforce=none", "warn-version=2")}); !apierrors.IsInvalid(err) ||
		!strings.Contains(err.Error(), `metadata.labels[pod-security.kubernetes.io/enforce]: Invalid value: "none": must be one of privileged, baseline, restricted`) ||
		!strings.Contains(err.Error(), `metadata.labels[pod-security.kubernetes.io/warn-version]: Invalid value: "2": must be "latest" or "v1.x"`) {
		t.Error(err)
	}
	update := func(old, next *corev1.Namespace) ([]string, error) {
		return run(t, &admission.Attributes{Operation: admission.Update, Object: next, Old: old},
			privileged("b"), privileged("a"), plain())
	}
	if _, err := update(namespace("enforce=none"), namespace("enforce=none")); err != nil {
		t.Errorf("what was wrong before: %v", err)
	}
	if _, err := update(namespace("enforce=baseline"), namespace("enforce=none")); !apierrors.IsInvalid(err) {
		t.Errorf("what becomes wrong: %v", err)
	}
	for _, c := range []struct {
		old, next *corev1.Namespace
		want      []string
	}{
		{namespace(), namespace("enforce=baseline"), []string{
			`existing pods in namespace "n" violate the new PodSecurity enforce level "baseline:latest"`, `a (and 1 other pod): privileged`}},
		{namespace(), namespace("warn=baseline"), nil},
		{namespace("enforce=restricted"), namespace("enforce=baseline"), nil},
		{namespace("enforce=baseline"), namespace("enforce=privileged"), nil},
	} {
		warnings, err := update(c.old, c.next)
		if d := cmp.Diff(c.want, warnings); err != nil || d != "" {
			t.Error(err, d)
		}
	}
}
