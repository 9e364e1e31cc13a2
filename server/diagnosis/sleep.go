package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/appsleep"
	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/contract/serviceproxy"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/quota"
	"github.com/holt-project/holt/server/objects/sleeping"
	"github.com/holt-project/holt/server/registry"
	"github.com/holt-project/holt/server/scheduler"
)

// slowWakeWarningTime is how long a slow wake is a warning. It ends, because the cause may have been fixed since.
const slowWakeWarningTime = time.Hour

// sleep describes the sleep of a Deployment or a StatefulSet, and reports whether it is asleep. Its missing pods are then no problem.
func (v visit) sleep(workload fsm.Value, replicas *int32) (isAsleep bool) {
	status := appsleep.StatusOf(workload)
	if status.Phase == "" || ptr.Deref(replicas, 1) == 0 {
		return false
	}
	after := workload.GetAnnotations()[appsleep.Annotation]
	switch status.Phase {
	case appsleep.Asleep:
		v.state("asleep for %s", duration.HumanDuration(v.Now.Sub(status.Since)))
		v.wayToWake(workload)
	case appsleep.CannotSleep:
		cause, next, _ := strings.Cut(status.Detail, "; ")
		v.warn("cannot sleep: "+cause, next+", or remove the annotation "+appsleep.Annotation, "")
	case appsleep.Awake, appsleep.FallingAsleep:
		v.note("it falls asleep after %s without connections, if all its pods are ready", after)
		if status.Detail != "" {
			v.note("it stayed awake at the last check, because %s", status.Detail)
		}
	}
	if status.LastWake != "" {
		v.note("%s ago, it was %s", duration.HumanDuration(v.Now.Sub(status.WokenAt)), status.LastWake)
	}
	v.slowWake(status)
	return status.Phase == appsleep.Asleep
}

func (v visit) slowWake(status appsleep.Status) {
	if status.WakeWasTooSlow && v.Now.Sub(status.WokenAt) < slowWakeWarningTime {
		v.warn("its last wake took longer than the "+duration.HumanDuration(appsleep.MaxWait)+" after which waiting clients are rejected",
			"check the Events for a pod that crashed or had to wait; if the app always starts so slowly, remove the annotation "+appsleep.Annotation,
			whyapi.InNamespace("kubectl get events", v.key.Namespace))
	}
}

// wayToWake warns if no client can wake a sleeping app, which takes a leader and a Service.
func (v visit) wayToWake(workload fsm.Value) {
	if v.HasNoLeader {
		v.failToWake()
		return
	}
	services := sleeping.Selecting(v.View, workload.GetNamespace(), apps.Template(workload).Labels)
	if !slices.ContainsFunc(services, serviceproxy.HasClusterIP) {
		v.warn("no Service with a cluster IP selects its pods, so no client can wake it",
			"add such a Service, or remove the annotation "+appsleep.Annotation, "")
	}
}

func (v visit) failToWake() {
	v.addFinding(whyapi.Finding{Severity: whyapi.Error, Harm: whyapi.Down, Cause: "a sleeping app cannot wake while the cluster has no leader",
		Next: "start or reconnect the servers that are down", Command: "holt status"})
}

// sleepingBackends examines the apps of a Service whose clients wait for a wake, and reports whether the Service is such a one.
func (v visit) sleepingBackends(s *corev1.Service) (isAsleep bool) {
	for _, app := range sleeping.Behind(v.View, s) {
		if app.IsOff() || app.Status.Phase != appsleep.Asleep {
			continue
		}
		isAsleep = true
		switch {
		case !serviceproxy.HasClusterIP(s):
			v.note("its app is asleep, and a headless Service cannot wake it")
		case v.HasNoLeader:
			v.failToWake()
		default:
			v.sleepingBackend(app.Object)
		}
	}
	return isAsleep
}

// sleepingBackend examines whether one of a Service's apps could wake. A survey examines the app itself instead.
func (v visit) sleepingBackend(app *fsm.Object) {
	next := v.at(app.Resource, app.Namespace, app.Name)
	if v.Survey || !next.first() {
		return
	}
	v.unchecked("whether the app's pods will answer on the targetPort")
	if !v.may(app.Resource, app.Namespace, app.Name) {
		v.note("its app is asleep")
		return
	}
	next.slowWake(appsleep.StatusOf(app.Value))
	next.nextPod(app)
}

// ownerIsAsleep reports whether a ReplicaSet has no pods because its Deployment sleeps.
func (v visit) ownerIsAsleep(s *appsv1.ReplicaSet) bool {
	ref := metav1.GetControllerOfNoCopy(s)
	if ref == nil {
		return false
	}
	owner, exists := v.View.Get(v.keyOf(deployments, ref.Name))
	return exists && owner.Value.GetUID() == ref.UID && appsleep.IsAsleep(owner.Value)
}

// imagesToWake warns about the pushed images that have been deleted. A sleeping app has no pod, so its images look unused.
func (v visit) imagesToWake(spec *corev1.PodSpec) {
	if !v.mayQuietly("list", fsm.Key{Resource: images.TagStore, Namespace: v.key.Namespace}) {
		return
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		ref, isPushed := images.Parse(c.Image)
		if !isPushed || ref.Namespace != v.key.Namespace || registry.Resolve(v.View, ref) != nil {
			continue
		}
		if c.ImagePullPolicy != corev1.PullAlways && v.isOnANode(ref) { // it may have been imported there
			continue
		}
		v.risk("the image "+ref.String()+" is not in the cluster's registry", "push the image again, or change the pod template",
			whyapi.InNamespace("kubectl get imagetags", v.key.Namespace))
	}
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

// roomToWake warns about a sleeping app whose first pod would fit no quota or no node. Sleeping apps reserve no room, and a
// drain does not see them.
func (v visit) roomToWake(app *fsm.Object) {
	isStopping := len(apps.Pods(v.View, app)) > 0 // these pods still hold their room
	if isStopping || v.hasProblem() {
		return
	}
	pod := firstPod(app)
	v.quotaToWake(pod)
	mayPreempt := pod.Spec.PriorityClassName != ""
	if mayPreempt || pod.Spec.NodeName != "" || len(pod.Spec.ResourceClaims) > 0 || v.hasProblem() {
		return
	}
	if v.placer == nil {
		v.placer = scheduler.NewPlacer(v.View)
	}
	if obstacle := v.placer.Obstacle(pod); obstacle != "" {
		v.warn("no node could run its pod, so it would not wake: "+obstacle,
			"make room on a node, uncordon or start the node that has its volume, or add a node", "kubectl get nodes")
	}
}

// quotaToWake warns about the quotas that have no room for a sleeping app's first pod.
func (v visit) quotaToWake(pod *corev1.Pod) {
	for o := range v.View.List("resourcequotas", pod.Namespace) {
		q := o.Value.(*corev1.ResourceQuota)
		charge := quota.Charge(v.View, &q.Spec, "pods", pod, v.Now)
		for _, name := range slices.Sorted(maps.Keys(charge)) {
			hard := q.Spec.Hard[name]
			needed := charge[name]
			used := q.Status.Used[name]
			needed.Add(used)
			if needed.Cmp(used) > 0 && needed.Cmp(hard) > 0 && v.mayQuietly("get", o.Key) {
				at := v.at(o.Resource, o.Namespace, o.Name)
				at.risk(fmt.Sprintf("has no room for another pod (%s of %s %s)", &used, &hard, name), "raise the quota, or request less", at.kubectl("describe"))
			}
		}
	}
}

// firstPod returns the pod that a workload would create first, without its ephemeral volumes, which do not exist yet.
func firstPod(app *fsm.Object) *corev1.Pod {
	template := apps.Template(app.Value).DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace = app.Namespace
	pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Ephemeral != nil })
	set, isSet := app.Value.(*appsv1.StatefulSet)
	if !isSet {
		return pod
	}
	ordinal := ptr.Deref(set.Spec.Ordinals, appsv1.StatefulSetOrdinals{}).Start
	for _, claim := range set.Spec.VolumeClaimTemplates {
		source := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: fmt.Sprintf("%s-%s-%d", claim.Name, set.Name, ordinal)}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: source}})
	}
	return pod
}
