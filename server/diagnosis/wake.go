package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/quota"
	"github.com/holt-project/holt/server/registry"
	"github.com/holt-project/holt/server/scheduler"
)

// needsToWake checks an app that is allowed to sleep more closely than other apps, because Holt itself will stop its pods.
func (v visit) needsToWake(app *fsm.Object) {
	v.diskToWake()
	if set, isSet := app.Value.(*appsv1.StatefulSet); isSet {
		v.claimsToWake(set)
	}
}

// versionToWake is the part of needsToWake that depends on the pod template.
func (v visit) versionToWake(app *fsm.Object, version appVersion) {
	v.imagesToWake(&version.template.Spec)
	v.classesToWake(&version.template.Spec)
	if v.hasProblem() { // the next checks would repeat the findings so far
		return
	}
	pod := v.admissionToWake(version.firstPod())
	if pod == nil {
		return
	}
	v.matchingNode(&pod.Spec) // admission may have added a selector
	ownPods := apps.Pods(v.View, app)
	v.quotaToWake(pod, ownPods)
	// Until the app's own pods are gone, they hold the room that the next one needs.
	if !slices.ContainsFunc(ownPods, v.holdsUsableRoom) && !v.hasProblem() {
		v.roomToWake(pod)
	}
}

// holdsUsableRoom reports whether the pod's node could run another pod in its place. A deleted pod stays on a lost node until that
// node returns.
func (v visit) holdsUsableRoom(pod *corev1.Pod) bool {
	node, exists := v.View.Get(fsm.Key{Resource: nodes, Name: pod.Spec.NodeName})
	return exists && podrules.NodeReady(node.Value.(*corev1.Node))
}

// classesToWake warns about the StorageClasses of ephemeral volumes that no longer exist. Each wake needs new volumes.
func (v visit) classesToWake(spec *corev1.PodSpec) {
	for _, volume := range spec.Volumes {
		if volume.Ephemeral == nil || volume.Ephemeral.VolumeClaimTemplate == nil {
			continue
		}
		key := fsm.Key{Resource: "storageclasses.storage.k8s.io", Name: ptr.Deref(volume.Ephemeral.VolumeClaimTemplate.Spec.StorageClassName, "")}
		_, exists := v.View.Get(key)
		if key.Name != "" && !exists && v.mayQuietly("get", key) {
			v.at(key.Resource, "", key.Name).risk("does not exist", "create it again, or change the pod template", "")
		}
	}
}

// claimsToWake warns about a StatefulSet's PVCs that someone has deleted. Its controller would replace them with empty ones.
func (v visit) claimsToWake(set *appsv1.StatefulSet) {
	const maxMissing = 100 // a user can ask for billions of replicas, whose PVCs will never exist
	first := statefulset.FirstOrdinal(set)
	end := first + int(ptr.Deref(set.Spec.Replicas, 1))
	for _, template := range set.Spec.VolumeClaimTemplates {
		missing := 0
		for ordinal := first; ordinal < end && missing < maxMissing; ordinal++ {
			key := v.keyOf(claims, statefulset.ClaimName(set, template.Name, ordinal))
			claim, exists := v.View.Get(key)
			if !exists {
				missing++
			}
			if !v.mayQuietly("get", key) {
				continue
			}
			at := v.at(claims, key.Namespace, key.Name)
			switch {
			case exists && claim.Value.GetDeletionTimestamp() != nil:
				at.warn("is being deleted, so the app would wake with an empty volume", "run holt why on the PVC to see how to keep its data",
					holtapi.InNamespace("holt why pvc/"+key.Name, key.Namespace))
			case !exists && v.isAsleep:
				at.warn("does not exist, so the app would wake with an empty volume",
					"look for its data in the trash, and bring it back with holt volume adopt before the next client comes", "holt volume list")
			}
		}
	}
}

// admissionToWake returns the pod as admission would complete it. It warns and returns nil if a rule that has been added since the
// app's pods were created would reject the pod.
func (v visit) admissionToWake(pod *corev1.Pod) *corev1.Pod {
	if v.TryPod == nil {
		return pod
	}
	admitted, rejection := v.TryPod(v.ctx, v.View, pod)
	if rejection != nil {
		v.risk(holtapi.Joined("admission would reject its pod", rejection.Error()), adviceFor(refusalAdvice, rejection.Error()), v.kubectl("edit"))
		return nil
	}
	if admitted == nil {
		v.unchecked("whether admission would accept the pods of a wake")
		return pod
	}
	for o := range v.View.List("resourcequotas", pod.Namespace) {
		spec := &o.Value.(*corev1.ResourceQuota).Spec
		if !quota.Selects(spec, admitted) || !v.mayQuietly("get", o.Key) {
			continue
		}
		if err := quota.Unnamed(admitted, quota.Limits(spec, pods)); err != nil {
			at := v.at(o.Resource, o.Namespace, o.Name)
			at.risk("rejects the pod template ("+err.Error()+")", adviceFor(refusalAdvice, problem.TextQuotaFailed), at.kubectl("describe"))
		}
	}
	return admitted
}

// imagesToWake warns about the pushed images that have been deleted. A sleeping app has no pod, so its images look unused.
func (v visit) imagesToWake(spec *corev1.PodSpec) {
	if !v.mayQuietly("list", fsm.Key{Resource: images.TagStore, Namespace: v.key.Namespace}) {
		return
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		v.imageToWake(c.Image, c.ImagePullPolicy)
	}
	for _, volume := range spec.Volumes {
		if volume.Image != nil {
			v.imageToWake(volume.Image.Reference, volume.Image.PullPolicy)
		}
	}
}

func (v visit) imageToWake(image string, policy corev1.PullPolicy) {
	ref, isPushed := images.Parse(image)
	if !isPushed || ref.Namespace != v.key.Namespace || registry.Resolve(v.View, ref) != nil {
		return
	}
	if policy != corev1.PullAlways && v.isOnANode(ref) { // it may have been imported there
		return
	}
	v.risk("the image "+ref.String()+" is not in the cluster's registry", "push the image again, or change the pod template",
		holtapi.InNamespace("kubectl get imagetags", v.key.Namespace))
}

// isOnANode reports whether some node lists the image.
func (v visit) isOnANode(ref images.Reference) bool {
	if ref.Digest != "" {
		ref.Tag = "" // a node lists an image's tags and its digest as separate names
	}
	name := ref.String()
	hasName := func(image corev1.ContainerImage) bool { return slices.Contains(image.Names, name) }
	for o := range v.View.List(nodes, "") {
		if slices.ContainsFunc(o.Value.(*corev1.Node).Status.Images, hasName) {
			return true
		}
	}
	return false
}

// diskToWake warns if the servers may have no space left to record a new pod.
func (v visit) diskToWake() {
	if v.ReserveIsLow != nil && v.ReserveIsLow() {
		v.warn("a server's disk is full and its reserve is running out, so Holt may refuse to create the pods of a wake",
			"free up space on the servers that holt status lists", "holt status")
	}
}

// roomToWake warns about a sleeping app whose first pod would fit no node. Sleeping apps reserve no room, and a drain does not see them.
func (v visit) roomToWake(pod *corev1.Pod) {
	mayPreempt := pod.Spec.PriorityClassName != ""
	if !v.isAsleep || mayPreempt || pod.Spec.NodeName != "" || len(pod.Spec.ResourceClaims) > 0 {
		return
	}
	// The PVCs of ephemeral volumes do not exist yet, which the scheduler would take for an obstacle.
	pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Ephemeral != nil })
	if v.placer == nil {
		v.placer = scheduler.NewPlacer(v.View)
	}
	if obstacle := v.placer.Obstacle(pod); obstacle != "" {
		v.warn("no node could run its pod, so it would not wake: "+obstacle,
			"make room on a node, uncordon or start the node that has its volume, or add a node", "kubectl get nodes")
	}
}

// quotaToWake warns about the quotas that would have no room for an app's first pod once its own pods are gone.
func (v visit) quotaToWake(pod *corev1.Pod, ownPods []*corev1.Pod) {
	for o := range v.View.List("resourcequotas", pod.Namespace) {
		q := o.Value.(*corev1.ResourceQuota)
		usedByOthers := corev1.ResourceList{}
		maps.Copy(usedByOthers, q.Status.Used)
		for _, own := range ownPods {
			quota.Sub(usedByOthers, quota.Charge(v.View, &q.Spec, pods, own, v.Now))
		}
		charge := quota.Charge(v.View, &q.Spec, pods, pod, v.Now)
		for _, name := range slices.Sorted(maps.Keys(charge)) {
			hard := q.Spec.Hard[name]
			used := usedByOthers[name]
			if used.Sign() < 0 { // the quota's status does not count the pods yet
				used = resource.Quantity{}
			}
			needed := charge[name]
			needed.Add(used)
			if needed.Cmp(used) > 0 && needed.Cmp(hard) > 0 && v.mayQuietly("get", o.Key) {
				at := v.at(o.Resource, o.Namespace, o.Name)
				at.risk(fmt.Sprintf("has no room for another pod (%s of %s %s)", &used, &hard, name), "raise the quota, or request less", at.kubectl("describe"))
			}
		}
	}
}
