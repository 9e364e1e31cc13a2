package admission_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// holding is a store that holds objects.
type holding struct {
	*testing.T
	store *fsm.Store
	kinds *kinds.Registry
	index uint64
}

func hold(t *testing.T, objs ...fsm.Value) *holding {
	t.Helper()
	h := &holding{T: t, kinds: kinds.Builtin()}
	h.store = fsm.New(h.kinds.Schema(), 0)
	for _, obj := range objs {
		h.put(obj)
	}
	return h
}

func (h *holding) put(obj fsm.Value) {
	h.Helper()
	k := h.kinds.Of(obj)
	raw, err := k.Encode(obj)
	if err != nil {
		h.Fatal(err)
	}
	key := k.Key(obj.GetNamespace(), obj.GetName())
	data, err := fsm.Command{Ops: []fsm.Op{{Verb: fsm.Create, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw}}}.Encode()
	if err != nil {
		h.Fatal(err)
	}
	h.index++
	if res, err := h.store.Apply(h.index, data); err != nil || res[0].Err != nil {
		h.Fatal(err, res)
	}
}

// admit runs the step on a new pod.
func (h *holding) admit(pod *corev1.Pod) error {
	return h.run(pod, admission.Create, "")
}

func (h *holding) run(pod *corev1.Pod, op admission.Operation, sub string) error {
	a := &admission.Attributes{User: auth.User{Name: "bob"}, Operation: op, Kind: h.kinds.ByStore("pods"), Namespace: "default",
		Name: pod.Name, Subresource: sub, Object: pod, View: h.store.View()}
	return admission.ServiceAccount(h.store, current{})(context.Background(), a)
}

func accountNamed(name string, change ...func(*corev1.ServiceAccount)) *corev1.ServiceAccount {
	sa := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	for _, f := range change {
		f(sa)
	}
	return sa
}

func podNamed(name string, change ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c"}}, InitContainers: []corev1.Container{{Name: "i"}}}}
	for _, f := range change {
		f(p)
	}
	return p
}

func TestPodsGetTheirAccount(t *testing.T) {
	h := hold(t, accountNamed("default", func(sa *corev1.ServiceAccount) {
		sa.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "pull"}}
	}))
	pod := podNamed("p")
	if err := h.admit(pod); err != nil {
		t.Fatal(err)
	}
	name := pod.Spec.Volumes[0].Name
	if len(name) != len("kube-api-access-")+5 || !strings.HasPrefix(name, "kube-api-access-") {
		t.Errorf("volume %q", name)
	}
	mount := []corev1.VolumeMount{{Name: name, ReadOnly: true, MountPath: "/var/run/secrets/kubernetes.io/serviceaccount"}}
	want := corev1.PodSpec{
		ServiceAccountName: "default", DeprecatedServiceAccount: "default",
		ImagePullSecrets: []corev1.LocalObjectReference{{Name: "pull"}},
		Containers:       []corev1.Container{{Name: "c", VolumeMounts: mount}},
		InitContainers:   []corev1.Container{{Name: "i", VolumeMounts: mount}},
		Volumes:          pod.Spec.Volumes,
	}
	if diff := cmp.Diff(want, pod.Spec); diff != "" {
		t.Error(diff)
	}
	sources := pod.Spec.Volumes[0].Projected.Sources
	if token := sources[0].ServiceAccountToken; token.Path != "token" || *token.ExpirationSeconds != 3607 || token.Audience != "" {
		t.Errorf("%+v", token)
	}
	if m := sources[1].ConfigMap; m.Name != "kube-root-ca.crt" || m.Items[0].Path != "ca.crt" {
		t.Errorf("%+v", m)
	}
	if d := sources[2].DownwardAPI.Items[0]; d.Path != "namespace" || d.FieldRef.FieldPath != "metadata.namespace" {
		t.Errorf("%+v", d)
	}
	again := pod.DeepCopy()
	h.kinds.ByStore("pods").Default(again)
	defaulted := again.DeepCopy()
	if err := h.admit(again); err != nil || !cmp.Equal(defaulted, again) {
		t.Errorf("a second time: %v\n%s", err, cmp.Diff(defaulted, again))
	}
	if diff := cmp.Diff(pod.Spec.Volumes, defaulted.Spec.Volumes); diff != "" {
		t.Errorf("defaults are missing:\n%s", diff)
	}
}

func TestWhoWantsNoToken(t *testing.T) {
	no := false
	yes := true
	h := hold(t, accountNamed("default"), accountNamed("closed", func(sa *corev1.ServiceAccount) { sa.AutomountServiceAccountToken = &no }))
	own := []corev1.VolumeMount{{Name: "own", MountPath: "/var/run/secrets/kubernetes.io/serviceaccount"}}
	for name, c := range map[string]struct {
		change  func(*corev1.Pod)
		volumes int
	}{
		"pod says no":     {func(p *corev1.Pod) { p.Spec.AutomountServiceAccountToken = &no }, 0},
		"account says no": {func(p *corev1.Pod) { p.Spec.ServiceAccountName = "closed" }, 0},
		"pod's wish first": {func(p *corev1.Pod) {
			p.Spec.ServiceAccountName = "closed"
			p.Spec.AutomountServiceAccountToken = &yes
		}, 1},
		"all have their own": {func(p *corev1.Pod) {
			p.Spec.Containers[0].VolumeMounts = own
			p.Spec.InitContainers[0].VolumeMounts = own
		}, 0},
		"one has its own": {func(p *corev1.Pod) { p.Spec.Containers[0].VolumeMounts = own }, 1},
	} {
		pod := podNamed("p", c.change)
		if err := h.admit(pod); err != nil || len(pod.Spec.Volumes) != c.volumes {
			t.Errorf("%s: %v, %d volumes", name, err, len(pod.Spec.Volumes))
		}
	}
}

func TestPodsThatAreRefused(t *testing.T) {
	limited := func(sa *corev1.ServiceAccount) {
		sa.Annotations = map[string]string{"kubernetes.io/enforce-mountable-secrets": "true"}
		sa.Secrets = []corev1.ObjectReference{{Name: "good"}}
	}
	h := hold(t, accountNamed("default"), accountNamed("limited", limited))
	ref := func(name string) corev1.LocalObjectReference { return corev1.LocalObjectReference{Name: name} }
	env := func(name string) []corev1.EnvVar {
		return []corev1.EnvVar{{Name: "V", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{LocalObjectReference: ref(name)}}}}
	}
	for want, change := range map[string]func(*corev1.Pod){
		`error looking up service account default/missing: serviceaccount "missing" not found`: func(p *corev1.Pod) { p.Spec.ServiceAccountName = "missing" },
		"a mirror pod may not reference service accounts": func(p *corev1.Pod) {
			p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: "x"}
			p.Spec.ServiceAccountName = "default"
		},
		"a mirror pod may not reference secrets": func(p *corev1.Pod) {
			p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: "x"}
			p.Spec.Containers[0].Env = env("good")
		},
		`container c with envVar V referencing secret.secretName="bad"`: func(p *corev1.Pod) {
			p.Spec.ServiceAccountName = "limited"
			p.Spec.Containers[0].Env = env("bad")
		},
		`init container i with envFrom referencing secret.secretName="bad"`: func(p *corev1.Pod) {
			p.Spec.ServiceAccountName = "limited"
			p.Spec.InitContainers[0].EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: ref("bad")}}}
		},
		`volume with secret.secretName="bad"`: func(p *corev1.Pod) {
			p.Spec.ServiceAccountName = "limited"
			p.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "bad"}}}}
		},
		`imagePullSecrets[0].name="bad"`: func(p *corev1.Pod) {
			p.Spec.ServiceAccountName = "limited"
			p.Spec.ImagePullSecrets = []corev1.LocalObjectReference{ref("bad")}
		},
	} {
		if err := h.admit(podNamed("p", change)); !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	debug := podNamed("p", func(p *corev1.Pod) {
		p.Spec.ServiceAccountName = "limited"
		p.Spec.EphemeralContainers = []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon{Name: "e", Env: env("bad")}}}
	})
	if err := h.run(debug, admission.Update, "ephemeralcontainers"); !apierrors.IsForbidden(err) {
		t.Errorf("an ephemeral container: %v", err)
	}
	fine := podNamed("p", func(p *corev1.Pod) {
		p.Spec.ServiceAccountName = "limited"
		p.Spec.Containers[0].Env = env("good")
	})
	if err := h.admit(fine); err != nil {
		t.Error(err)
	}
	mirror := podNamed("p", func(p *corev1.Pod) { p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: "x"} })
	if err := h.admit(mirror); err != nil || mirror.Spec.ServiceAccountName != "" {
		t.Errorf("a mirror pod: %v, %+v", err, mirror.Spec)
	}
}

// kubectl create namespace and kubectl run come right after each other.
func TestClientsWaitForTheDefaultAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hold(t)
		done := make(chan error, 1)
		go func() { done <- h.admit(podNamed("p")) }()
		time.Sleep(500 * time.Millisecond)
		h.put(accountNamed("default"))
		if err := <-done; err != nil {
			t.Error(err)
		}
		empty := hold(t)
		if err := empty.admit(podNamed("p")); !apierrors.IsForbidden(err) {
			t.Error(err)
		}
	})
}

func TestNodesAskForTokensOfTheirPodsAlone(t *testing.T) {
	bind := func(node string) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			p.Spec.NodeName = node
			p.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
				{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{}}, {ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Audience: "vault"}}}}}}}
		}
	}
	h := hold(t, podNamed("mine", bind("n1")), podNamed("other", bind("n2")), podNamed("plain", func(p *corev1.Pod) { p.Spec.NodeName = "n1" }))
	to := func(kind, name, uid string) *authenticationv1.BoundObjectReference {
		return &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: kind, Name: name, UID: types.UID(uid)}
	}
	for name, c := range map[string]struct {
		spec    authenticationv1.TokenRequestSpec
		allowed bool
	}{
		"its pod":           {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "mine", "mine")}, true},
		"an audience":       {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "mine", "mine"), Audiences: []string{"vault"}}, true},
		"another audience":  {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "mine", "mine"), Audiences: []string{"db"}}, false},
		"two audiences":     {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "mine", "mine"), Audiences: []string{"vault", ""}}, false},
		"no token wanted":   {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "plain", "plain")}, false},
		"another's pod":     {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "other", "other")}, false},
		"no pod":            {authenticationv1.TokenRequestSpec{}, false},
		"no UID":            {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "mine", "")}, false},
		"an old UID":        {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "mine", "old")}, false},
		"bound to a node":   {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Node", "n1", "n1")}, false},
		"a pod that is not": {authenticationv1.TokenRequestSpec{BoundObjectRef: to("Pod", "none", "none")}, false},
	} {
		a := &admission.Attributes{User: auth.User{Name: "system:node:n1", Groups: []string{auth.NodesGroup}}, Operation: admission.Create,
			Kind: h.kinds.ByStore("serviceaccounts"), Namespace: "default", Name: "default", Subresource: "token",
			Object: &authenticationv1.TokenRequest{Spec: c.spec}, View: h.store.View()}
		if err := admission.NodeRestriction()(context.Background(), a); (err == nil) != c.allowed || err != nil && !apierrors.IsForbidden(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
