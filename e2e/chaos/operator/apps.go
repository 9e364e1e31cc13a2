package operator

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// appNamespace is deleted and created again for each app, so the trash and the backups have earlier namespaces with its name.
	appNamespace  = "app"
	copyNamespace = "app-copy"
	// settings is a ConfigMap that both the app and its neighbor have.
	settings = "settings"
)

var configMaps = corev1.SchemeGroupVersion.WithResource("configmaps")

// app is the content of a namespace that is backed up and restored as a whole: a StatefulSet, a bare pod, and ConfigMaps. One of its
// two volumes is local, and the other one is sized. At least one of them is on the plain agent, which can be killed without a server.
type app struct {
	claims []claim
	// neighbor is a PVC in another namespace, with a running pod.
	neighbor claim
}

// newApp reports whether all pods have written a token.
func (r *run) newApp(ctx context.Context) (a app, ok bool) {
	for _, namespace := range []string{appNamespace, copyNamespace} {
		if r.get(ctx, harness.Namespaces, "", namespace, &corev1.Namespace{}) {
			r.deleteNamespace(ctx, namespace)
		}
	}
	// The neighbor is not on the plain agent, whose machine may be destroyed.
	a.neighbor = r.newClaim(ctx, r.anyClass(), nil)
	if !r.write(ctx, a.neighbor, r.nodeOtherThan(r.plainMachine().node)) {
		return a, false
	}
	r.createConfigMap(ctx, a.neighbor.namespace, settings)

	r.ensureNamespace(ctx, appNamespace)
	r.createConfigMap(ctx, appNamespace, settings)
	classes := []string{local, sized}
	if r.oneIn(2) {
		slices.Reverse(classes)
	}
	nodes := []string{r.plainMachine().node, r.anyNode()}
	if r.oneIn(2) {
		slices.Reverse(nodes)
	}
	for i, name := range []string{"data-" + r.newName("set-") + "-0", r.newName("bare-")} {
		c := claim{appNamespace, name}
		pvc := harness.Claim(name, classes[i], volumeSize)
		pvc.Namespace = appNamespace
		r.say("create the PVC %s of the class %s", c, classes[i])
		r.create(ctx, harness.Claims, pvc)
		if !r.write(ctx, c, nodes[i]) {
			return a, false
		}
		a.claims = append(a.claims, c)
	}
	return a, r.expect(ctx, func() []judge.Violation { return r.unusable(ctx, append([]claim{a.neighbor}, a.claims...)) })
}

// unusable reports the PVCs that holt volume list does not show as healthy.
func (r *run) unusable(ctx context.Context, claims []claim) (out []judge.Violation) {
	view := r.look(ctx)
	for _, c := range claims {
		if _, ok := usable(view, c); !ok {
			evidence := fmt.Sprint("holt volume list shows ", view.Rows)
			out = append(out, judge.Violation{Kind: judge.Stuck, Subject: c.String(), Evidence: evidence})
		}
	}
	return out
}

func (r *run) createConfigMap(ctx context.Context, namespace, name string) {
	r.create(ctx, configMaps, &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Data:       map[string]string{"value": r.newName("value-")},
	})
}

// change writes to all volumes of the app, replaces one ConfigMap, and adds another.
func (r *run) change(ctx context.Context, a app) {
	for _, c := range a.claims {
		r.writeThroughPod(ctx, c, true)
	}
	r.remove(ctx, configMaps, appNamespace, settings)
	r.createConfigMap(ctx, appNamespace, settings)
	r.createConfigMap(ctx, appNamespace, r.newName("newer-"))
}

// writeToRunning writes a token through each of the app's pods that exists, and adds the tokens to expected.
func (r *run) writeToRunning(ctx context.Context, a app, expected judge.Namespace) {
	for _, c := range a.claims {
		if !r.get(ctx, harness.PodsKind, c.namespace, c.pod(), &corev1.Pod{}) {
			continue
		}
		if token, ok := r.writeThroughPod(ctx, c, true); ok {
			expected.Add(c.name, token)
		}
	}
}

func podKey(c claim) string { return "pods/" + c.pod() }

func statefulSetKey(c claim) string { return "statefulsets/" + c.statefulSet() }

func describeReplicas(count int32) string { return fmt.Sprint(count, " replicas") }

// read returns the ConfigMaps of the claims' namespace, and the claims with their tokens and their workloads.
func (r *run) read(ctx context.Context, claims ...claim) judge.Namespace {
	n := judge.Namespace{Name: claims[0].namespace, Data: map[string]judge.Copy{}, Objects: map[string]judge.Object{}}
	r.retry(ctx, "the ConfigMaps are listed", func(ctx context.Context) error {
		list, err := harness.List[corev1.ConfigMapList](ctx, r.cluster.FailoverAPI, configMaps, n.Name, "")
		for _, m := range list.Items {
			if m.Name != "kube-root-ca.crt" {
				n.Objects["configmaps/"+m.Name] = judge.Object{Content: fmt.Sprint(m.Data), Identity: string(m.UID)}
			}
		}
		return err
	})
	view := r.look(ctx)
	for _, c := range claims {
		var pvc corev1.PersistentVolumeClaim
		if r.get(ctx, harness.Claims, c.namespace, c.name, &pvc) {
			n.Objects["persistentvolumeclaims/"+c.name] = judge.Object{Content: *pvc.Spec.StorageClassName, Identity: string(pvc.UID)}
		}
		if data, ok := usable(view, c); ok && open(&pvc) {
			n.Data[c.name] = data
		}
		var set appsv1.StatefulSet
		if c.statefulSet() != "" && r.get(ctx, statefulSets, c.namespace, c.statefulSet(), &set) {
			n.Objects[statefulSetKey(c)] = judge.Object{Content: describeReplicas(*set.Spec.Replicas), Identity: string(set.UID)}
		}
		var pod corev1.Pod
		if r.get(ctx, harness.PodsKind, c.namespace, c.pod(), &pod) {
			identity := string(pod.UID)
			for _, container := range pod.Status.ContainerStatuses {
				identity += " " + container.ContainerID
			}
			n.Objects[podKey(c)] = judge.Object{Content: string(pod.Status.Phase), Identity: identity}
		}
	}
	return n
}

func (r *run) expectUnchanged(ctx context.Context, before judge.Namespace, claims ...claim) {
	r.expect(ctx, func() []judge.Violation { return r.read(ctx, claims...).UnchangedSince(before) })
}
