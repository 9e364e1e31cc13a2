package diagnosis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/admission/podsecurity"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/keptconfig"
)

const (
	nextPodFails = ", so the next pod could not start"
	// keepRunning warns against the obvious first attempt, which would turn the risk into an outage.
	keepRunning = "; until then, do not restart or delete the running pods"
	// installTime is how long the objects that a new workload needs may take to appear.
	installTime = time.Minute
)

// NextPodCouldStart reports whether a running app has all that a new pod would need. It does not check for room on the nodes.
func (x *Examiner) NextPodCouldStart(ctx context.Context, app *fsm.Object) bool {
	root := x.newVisit(ctx, app)
	root.nextPod(app)
	return !root.hasProblem()
}

// nextPod warns about an app that works now, but whose next pod could not start.
func (v visit) nextPod(app *fsm.Object) {
	if !v.startsPodsAgain(app) {
		return
	}
	v.checked("what the next pod needs")
	v.isAsleep = appsleep.IsAsleep(app.Value)
	if maySleep(app) {
		v.needsToWake(app)
	}
	for _, version := range nextVersions(v.View, app) {
		v.nextPodOf(app, version)
		if v.hasProblem() { // another version is likely to have the same problem
			break
		}
	}
	if v.isAsleep && !v.hasProblem() {
		v.note("it is asleep, and wakes for the next client")
	}
}

// nextPodOf checks what a pod of one version needs.
func (v visit) nextPodOf(app *fsm.Object, version appVersion) {
	v.isOfPreviousVersion = version.isPrevious
	template := version.template
	for _, need := range podrules.RequiredSources(&template.Spec) {
		v.source(need, podconfig.VersionOf(&template.ObjectMeta))
	}
	if _, isPod := app.Value.(*corev1.Pod); isPod { // only its containers start again
		return
	}
	v.otherReferences(&template.Spec)
	v.admissionOf(template)
	v.matchingNode(&template.Spec)
	if maySleep(app) {
		v.versionToWake(app, version)
	}
}

func maySleep(app *fsm.Object) bool { return appsleep.StatusOf(app.Value).Phase != "" }

// startsPodsAgain reports whether an app is in use, and will need to start a pod or a container sooner or later.
func (v visit) startsPodsAgain(app *fsm.Object) bool {
	switch a := app.Value.(type) {
	case *batchv1.Job:
		return false
	case *batchv1.CronJob:
		return !ptr.Deref(a.Spec.Suspend, false) && v.Now.Sub(a.CreationTimestamp.Time) > installTime
	}
	status := apps.StatusOf(v.View, app, v.Now)
	return status.Ready > 0 || status.Health == apps.Asleep
}

func (v visit) risk(cause, next, command string) {
	effect := nextPodFails
	if v.isAsleep {
		effect = ", so the app could not wake"
	} else {
		next += keepRunning
	}
	if v.isOfPreviousVersion {
		effect += " with the previous version, which is still in use"
	}
	v.warn(cause+effect, next, command)
}

// source checks a Secret or a ConfigMap, and the key that the pod needs from it.
func (v visit) source(need podrules.Source, configuration string) {
	at := v.at(need.Resource, v.key.Namespace, need.Name)
	o, exists := keptconfig.ForPods(v.View, at.key)
	fine := exists && (need.Key == "" || hasKey(keptconfig.ForVersion(v.View, o, configuration).Value, need.Key))
	// holt why asks even if all is fine, because its list of what it has not checked would otherwise reveal the answer.
	if fine && v.Survey {
		return
	}
	switch {
	case !v.may(need.Resource, at.key.Namespace, need.Name), fine:
	case exists:
		at.risk("has no key "+need.Key, "add the key again, or change the pod template", at.kubectl("edit"))
	default:
		at.risk("does not exist", "create it again, or remove it from the pod template", "")
	}
}

func hasKey(obj fsm.Value, key string) bool {
	switch o := obj.(type) {
	case *corev1.Secret:
		_, has := o.Data[key]
		return has
	case *corev1.ConfigMap:
		_, hasText := o.Data[key]
		_, hasBinary := o.BinaryData[key]
		return hasText || hasBinary
	}
	return false
}

// otherReferences checks the PVCs, the ServiceAccount and the classes that a template names.
func (v visit) otherReferences(spec *corev1.PodSpec) {
	keys := []fsm.Key{
		v.keyOf("serviceaccounts", spec.ServiceAccountName),
		{Resource: "priorityclasses.scheduling.k8s.io", Name: spec.PriorityClassName},
		{Resource: "runtimeclasses.node.k8s.io", Name: ptr.Deref(spec.RuntimeClassName, "")},
	}
	for _, volume := range spec.Volumes {
		if volume.PersistentVolumeClaim != nil {
			keys = append(keys, v.keyOf(claims, volume.PersistentVolumeClaim.ClaimName))
		}
	}
	for _, key := range keys {
		o, exists := v.View.Get(key)
		fine := exists && o.Value.GetDeletionTimestamp() == nil
		if key.Name == "" || fine || !v.mayQuietly("get", key) {
			continue
		}
		at := v.at(key.Resource, key.Namespace, key.Name)
		whyClaim := holtapi.InNamespace("holt why pvc/"+key.Name, key.Namespace)
		switch {
		case key.Resource != claims:
			at.risk("does not exist", "create it again, or change the pod template", "")
		case exists:
			at.risk("is being deleted", "run holt why on the PVC to see how to keep its data", whyClaim)
		default:
			at.risk("does not exist", nextMissingClaim, "")
		}
	}
}

// admissionOf checks the rules of the namespace that may have become stricter since the running pods were created.
func (v visit) admissionOf(template *corev1.PodTemplateSpec) {
	// The API would tell this to anyone who creates a pod, and it reveals no more than the template does.
	if violation := podsecurity.Violation(v.View, v.key.Namespace, template); violation != "" {
		v.risk("its pod template "+violation, adviceFor(refusalAdvice, problem.TextPodSecurity), v.kubectl("edit"))
	}
	requests := podrules.ReadHeldRequests(&corev1.Pod{Spec: template.Spec})
	for o := range v.View.List("resourcequotas", v.key.Namespace) {
		quota := o.Value.(*corev1.ResourceQuota)
		if len(quota.Spec.Scopes) > 0 || quota.Spec.ScopeSelector != nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(quota.Status.Hard)) {
			hard := quota.Status.Hard[name]
			used := quota.Status.Used[name]
			if used.Cmp(hard) > 0 && countsAgainst(name, requests) && v.mayQuietly("get", o.Key) {
				at := v.at(o.Resource, o.Namespace, o.Name)
				at.risk(fmt.Sprintf("is exceeded (%s of %s %s)", &used, &hard, name), "raise the quota, or request less", at.kubectl("describe"))
			}
		}
	}
}

// countsAgainst reports whether a pod with the requests needs some of a quota's resource.
func countsAgainst(name corev1.ResourceName, requests corev1.ResourceList) bool {
	switch name {
	case corev1.ResourcePods, "count/pods":
		return true
	case corev1.ResourceCPU, corev1.ResourceRequestsCPU, corev1.ResourceLimitsCPU:
		return !requests.Cpu().IsZero()
	case corev1.ResourceMemory, corev1.ResourceRequestsMemory, corev1.ResourceLimitsMemory:
		return !requests.Memory().IsZero()
	}
	return false
}

// matchingNode checks that some node still has the labels that the template asks for.
func (v visit) matchingNode(spec *corev1.PodSpec) {
	if len(spec.NodeSelector) == 0 && (spec.Affinity == nil || spec.Affinity.NodeAffinity == nil) {
		return
	}
	for o := range v.View.List(nodes, "") {
		if nodeselector.MatchesPod(o.Value.(*corev1.Node), spec) {
			return
		}
	}
	v.risk("no node matches its nodeSelector or node affinity", "label a node again, or change the pod template", "kubectl get nodes --show-labels")
}
