package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

const (
	local = "local"
	sized = "sized"

	volumeSize = "32Mi"
	// maxClaims keeps the cluster light. The operator deletes a PVC before creating one more.
	maxClaims = 6
)

var (
	namespaces   = []string{"shop", "blog"}
	statefulSets = appsv1.SchemeGroupVersion.WithResource("statefulsets")
)

// claim names a PVC, which need not exist. A PVC called data-SET-0 belongs to the StatefulSet SET, and any other one to the
// bare pod with its own name.
type claim struct{ namespace, name string }

func (c claim) String() string { return c.namespace + "/" + c.name }

func (c claim) pod() string { return strings.TrimPrefix(c.name, "data-") }

// statefulSet returns "" for the PVC of a bare pod.
func (c claim) statefulSet() string {
	if c.pod() == c.name {
		return ""
	}
	return strings.TrimSuffix(c.pod(), "-0")
}

func (r *run) anyClass() string { return pick(r, []string{local, sized}) }

// get reads an object, and reports whether it exists.
func (r *run) get(ctx context.Context, resource schema.GroupVersionResource, namespace, name string, out client.Object) (exists bool) {
	r.retry(ctx, resource.Resource+" "+name+" is read", func(ctx context.Context) error {
		err := r.cluster.FailoverAPI.Get(ctx, resource, namespace, name, out)
		exists = err == nil
		return ignore(err, apierrors.IsNotFound)
	})
	return exists
}

// create creates an object unless it exists.
func (r *run) create(ctx context.Context, resource schema.GroupVersionResource, object client.Object) {
	r.retry(ctx, resource.Resource+" "+object.GetName()+" is created", func(ctx context.Context) error {
		return ignore(r.cluster.FailoverAPI.Create(ctx, resource, object), apierrors.IsAlreadyExists)
	})
}

// remove deletes an object if it exists, and does not wait for its finalizers.
func (r *run) remove(ctx context.Context, resource schema.GroupVersionResource, namespace, name string) {
	r.retry(ctx, resource.Resource+" "+name+" is deleted", func(ctx context.Context) error {
		return ignore(r.cluster.FailoverAPI.Delete(ctx, resource, namespace, name, metav1.DeleteOptions{}), apierrors.IsNotFound)
	})
}

// awaitGone waits until a deleted object is gone.
func (r *run) awaitGone(ctx context.Context, resource schema.GroupVersionResource, namespace, name string) {
	r.retry(ctx, resource.Resource+" "+name+" is gone", func(ctx context.Context) error {
		var object metav1.PartialObjectMetadata
		err := r.cluster.FailoverAPI.Get(ctx, resource, namespace, name, &object)
		if err == nil {
			return fmt.Errorf("it is still there, with the finalizers %v", object.Finalizers)
		}
		return ignore(err, apierrors.IsNotFound)
	})
}

func ignore(err error, harmless func(error) bool) error {
	if harmless(err) {
		return nil
	}
	return err
}

// claims lists the PVCs of a namespace, or all PVCs for "".
func (r *run) claims(ctx context.Context, namespace string) (all []corev1.PersistentVolumeClaim) {
	r.retry(ctx, "the PVCs are listed", func(ctx context.Context) error {
		list, err := harness.List[corev1.PersistentVolumeClaimList](ctx, r.cluster.FailoverAPI, harness.Claims, namespace, "")
		all = list.Items
		return err
	})
	return all
}

// volumeOf returns "" unless the PVC exists and is bound.
func (r *run) volumeOf(ctx context.Context, c claim) string {
	var pvc corev1.PersistentVolumeClaim
	r.get(ctx, harness.Claims, c.namespace, c.name, &pvc)
	return pvc.Spec.VolumeName
}

func (r *run) ensureNamespace(ctx context.Context, name string) {
	r.retry(ctx, "the namespace "+name+" exists", func(ctx context.Context) error {
		return ignore(r.cluster.NewNamespace(ctx, name), apierrors.IsAlreadyExists)
	})
}

// newClaim creates a PVC that stays Pending until its pod starts. If edit is not nil, it changes the PVC beforehand.
func (r *run) newClaim(ctx context.Context, class string, edit func(*corev1.PersistentVolumeClaim)) claim {
	name := r.newName(class + "-")
	if r.oneIn(4) {
		name = "data-" + name + "-0"
	}
	pvc := harness.Claim(name, class, volumeSize)
	pvc.Namespace = pick(r, namespaces)
	if edit == nil { // otherwise the new PVC refers to one that has to stay
		r.makeRoom(ctx)
	} else {
		edit(pvc)
	}
	c := claim{pvc.Namespace, name}
	r.say("create the PVC %s", c)
	r.ensureNamespace(ctx, c.namespace)
	r.create(ctx, harness.Claims, pvc)
	return c
}

func (r *run) makeRoom(ctx context.Context) {
	all := r.claims(ctx, "")
	r.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, pvc := range all[min(len(all), maxClaims-1):] {
		r.deleteClaim(ctx, claim{pvc.Namespace, pvc.Name})
	}
}

func (r *run) leavePending(ctx context.Context) {
	r.newClaim(ctx, r.anyClass(), nil)
	r.save(ctx)
}

// usable returns the copy that a PVC uses, if holt volume list and the disks agree that it is fine.
func usable(view judge.View, c claim) (found judge.Copy, ok bool) {
	for _, row := range view.Rows {
		if row.Namespace == c.namespace && row.Claim == c.name && row.Intact() && len(row.Nodes) == 1 {
			return view.Find(row.Volume, row.Nodes[0])
		}
	}
	return judge.Copy{}, false
}

// open reports whether a new pod is allowed to use the PVC.
func open(pvc *corev1.PersistentVolumeClaim) bool {
	return pvc.DeletionTimestamp == nil && pvc.Annotations[transfer.IncompleteAnnotation] == ""
}

// usedClaim returns a healthy PVC of the class that has data. It creates one if there is none.
func (r *run) usedClaim(ctx context.Context, class string) claim {
	view := r.look(ctx)
	var candidates []claim
	for _, pvc := range r.claims(ctx, "") {
		c := claim{pvc.Namespace, pvc.Name}
		data, ok := usable(view, c)
		if ok && len(data.Tokens) > 0 && open(&pvc) && *pvc.Spec.StorageClassName == class {
			candidates = append(candidates, c)
		}
	}
	if len(candidates) > 0 {
		return pick(r, candidates)
	}
	c := r.newClaim(ctx, class, nil)
	r.write(ctx, c, r.anyNode())
	return c
}

// writeAnywhere writes to a PVC in any state, or to a new one.
func (r *run) writeAnywhere(ctx context.Context) {
	all := r.claims(ctx, "")
	if len(all) == 0 || r.oneIn(4) {
		r.write(ctx, r.newClaim(ctx, r.anyClass(), nil), r.anyNode())
		return
	}
	pvc := pick(r, all)
	r.write(ctx, claim{pvc.Namespace, pvc.Name}, "")
}

// stopPod deletes the PVC's pod, along with its StatefulSet.
func (r *run) stopPod(ctx context.Context, c claim) {
	if c.statefulSet() != "" {
		r.remove(ctx, statefulSets, c.namespace, c.statefulSet())
	}
	r.remove(ctx, harness.PodsKind, c.namespace, c.pod())
	r.awaitGone(ctx, harness.PodsKind, c.namespace, c.pod())
}

// startPod creates the PVC's pod or StatefulSet. An empty node leaves the choice to the scheduler.
func (r *run) startPod(ctx context.Context, c claim, class, node string) {
	pod := harness.PodWithClaim(c.name, corev1.Container{Image: "holt.local/toolbox:1"})
	pod.Namespace = c.namespace
	gracePeriod := int64(1)
	pod.Spec.TerminationGracePeriodSeconds = &gracePeriod
	if node != "" {
		pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
	}
	if c.statefulSet() == "" {
		r.create(ctx, harness.PodsKind, pod)
		return
	}
	pod.Spec.Volumes = nil
	r.create(ctx, statefulSets, &appsv1.StatefulSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "StatefulSet"},
		ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: c.statefulSet()},
		Spec: appsv1.StatefulSetSpec{
			Selector:             &metav1.LabelSelector{MatchLabels: pod.Labels},
			Template:             corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: pod.Labels}, Spec: pod.Spec},
			VolumeClaimTemplates: []corev1.PersistentVolumeClaim{*harness.Claim("data", class, volumeSize)},
		},
	})
}

// write starts a new pod for the PVC, and writes a token through it. It reports whether the token was acknowledged. The pod
// stays, even if it could not start, unless the PVC is not open.
func (r *run) write(ctx context.Context, c claim, node string) bool {
	var pvc corev1.PersistentVolumeClaim
	if !r.get(ctx, harness.Claims, c.namespace, c.name, &pvc) || !open(&pvc) {
		return false
	}
	r.stopPod(ctx, c)
	_, healthy := usable(r.look(ctx), c)
	neverUsed := pvc.Spec.VolumeName == "" && !slices.Contains(r.started, c)
	r.started = append(r.started, c)
	r.startPod(ctx, c, *pvc.Spec.StorageClassName, node)
	_, ok := r.writeThroughPod(ctx, c, healthy || neverUsed)
	return ok
}

// writeThroughPod waits for the PVC's pod, writes a token through it, and reports whether that was acknowledged. With mustStart, a
// failure is a violation.
func (r *run) writeThroughPod(ctx context.Context, c claim, mustStart bool) (token string, ok bool) {
	limit := shortWait
	if mustStart {
		limit = timeout
	}
	token = r.newName(tokenPrefix)
	var pod corev1.Pod
	err := await(ctx, limit, "the pod of "+c.String()+" writes "+token, func(ctx context.Context) error {
		pod = corev1.Pod{}
		if err := r.cluster.FailoverAPI.Get(ctx, harness.PodsKind, c.namespace, c.pod(), &pod); err != nil {
			return err
		}
		if !harness.Ready(&pod) {
			return errors.New(harness.Describe([]corev1.Pod{pod})[0])
		}
		_, err := r.cluster.Kubectl(ctx, "exec", "-n", c.namespace, c.pod(), "--", "toolbox", "write", "/data/"+token, token)
		return err
	})
	if err != nil {
		r.say("%v", err)
		if mustStart {
			r.record(ctx, judge.Violation{Kind: judge.Stuck, Subject: c.String(), Evidence: err.Error()})
		}
		return "", false
	}
	var pvc corev1.PersistentVolumeClaim
	if !r.get(ctx, harness.Claims, c.namespace, c.name, &pvc) || !r.must(r.syncToken(&pod, pvc.Spec.VolumeName, token)) {
		return "", false
	}
	r.acknowledge(ctx, &pvc, pod.Spec.NodeName, token)
	return token, true
}

// acknowledge enters a token into the ledger. The disks are read until they show it, because a disk image that is copied
// during a write can be inconsistent. If they never do, the next check reports the token as lost.
func (r *run) acknowledge(ctx context.Context, pvc *corev1.PersistentVolumeClaim, node, token string) {
	var view judge.View
	var written judge.Copy
	err := await(ctx, shortWait, "the disk has "+token, func(context.Context) error {
		view.Disks = r.disks(ctx)
		written, _ = view.Find(pvc.Spec.VolumeName, node)
		if !slices.Contains(written.Tokens, token) {
			return fmt.Errorf("found %s", written)
		}
		return nil
	})
	if err != nil {
		r.say("%v", err)
	}
	r.say("%s is acknowledged for %s/%s, in %s on %s", token, pvc.Namespace, pvc.Name, pvc.Spec.VolumeName, node)
	r.report.Tokens++
	entry := judge.Token{Name: token, Volume: pvc.Spec.VolumeName, ClaimUID: string(pvc.UID), Step: r.step}
	r.record(ctx, r.ledger.Acknowledge(entry, written, view.Disks)...)
}
