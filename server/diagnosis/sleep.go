package diagnosis

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/sleeping"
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
		v.podsThatDidNotStop(status)
	case appsleep.CannotSleep:
		cause, next, _ := strings.Cut(status.Detail, "; ")
		v.warn("cannot sleep: "+cause, next+", or remove the annotation "+appsleep.Annotation, "")
	case appsleep.Awake, appsleep.FallingAsleep:
		v.note("it falls asleep after %s without connections, if all its pods are ready and no rollout is pending", after)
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

// podsThatDidNotStop warns if the pods of a sleeping app are not even being deleted.
func (v visit) podsThatDidNotStop(status appsleep.Status) {
	const deletionTime = 30 * time.Second
	app, exists := v.View.Get(v.key)
	if exists && v.Now.Sub(status.Since) > deletionTime && slices.ContainsFunc(apps.Pods(v.View, app), podutil.Active) {
		v.warn("its pods have not been deleted for the sleep", "look for an admission policy or a webhook that forbids deleting pods",
			holtapi.InNamespace("kubectl get events --field-selector type=Warning", v.key.Namespace))
	}
}

func (v visit) slowWake(status appsleep.Status) {
	if status.WakeWasTooSlow && v.Now.Sub(status.WokenAt) < slowWakeWarningTime {
		v.warn("its last wake took longer than the "+duration.HumanDuration(appsleep.MaxWait)+" after which waiting clients are rejected",
			"check the Events for a pod that crashed or had to wait; if the app always starts so slowly, remove the annotation "+appsleep.Annotation,
			holtapi.InNamespace("kubectl get events", v.key.Namespace))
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
	v.addFinding(holtapi.Finding{Severity: holtapi.SeverityError, Harm: holtapi.LevelDown, Cause: "a sleeping app cannot wake while the cluster has no leader",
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
