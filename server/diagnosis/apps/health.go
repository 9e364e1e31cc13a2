package apps

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/jobutil"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

// Health sums up an app.
type Health string

// An app is Progressing during a normal start or rollout. With a fault it is Degraded, or Down if no pod is ready.
// It is Asleep if it starts its pods only for the next client, and Finished if all its replicas have finished. Any other app that
// wants no pod is Idle.
const (
	Healthy     Health = "healthy"
	Progressing Health = "progressing"
	Degraded    Health = "degraded"
	Down        Health = "down"
	Asleep      Health = "asleep"
	Finished    Health = "finished"
	Idle        Health = "idle"
)

// Faulty reports whether the app is Degraded or Down.
func (h Health) Faulty() bool { return h == Degraded || h == Down }

// refusalInterval is how often an app that lacks pods is checked for rejected pods. It must be polled, because a
// rejection changes neither the app nor any pod.
const refusalInterval = 2 * time.Second

// Status is the health of an app. Ready exceeds Desired during a surge.
type Status struct {
	Health         Health
	Ready, Desired int32
	// Recheck, unless zero, is when the status may change although the app, its Jobs, its pods and their nodes do not.
	Recheck time.Time
}

// StatusOf returns an app's health, in time proportional to its pods.
func StatusOf(v fsm.View, app *fsm.Object, now time.Time) Status {
	if _, ok := app.Value.(*batchv1.CronJob); ok {
		return cronJobStatus(v, app, now)
	}
	g := goalOf(app.Value)
	if g.desired > 0 && appsleep.IsAsleep(app.Value) && app.Value.GetDeletionTimestamp() == nil {
		return Status{Health: Asleep, Desired: g.desired}
	}
	finished := FinishedReplicas(v, app)
	g.desired = max(0, g.desired-finished)
	c := count(v, Pods(v, app), now)
	s := Status{Health: Healthy, Ready: c.ready, Desired: g.desired, Recheck: c.recheck}
	short := c.ready < g.desired
	failed := g.failed && !c.restoring // a restore can outlast a Deployment's progress deadline
	faulty := failed || c.faulty > 0 || (short && c.stranded > 0)
	if short && !faulty && c.changing == 0 { // no pod is on its way
		faulty = c.lastFailed || refused(v, app)
		s.Recheck = Earlier(s.Recheck, now.Add(refusalInterval))
	}
	switch {
	case app.Value.GetDeletionTimestamp() != nil:
		s.Health = Progressing
	case g.desired == 0 && finished > 0:
		s.Health = Finished
	case g.desired == 0 && !g.failed:
		s.Health = Idle
	case faulty && c.ready == 0:
		s.Health = Down
	case faulty:
		s.Health = Degraded
	case short || g.rolling:
		s.Health = Progressing
	}
	return s
}

// FinishedReplicas counts the replicas of a ReplicaSet, or of a Deployment's latest revision, that have finished and need no pod.
func FinishedReplicas(v fsm.View, app *fsm.Object) int32 {
	switch a := app.Value.(type) {
	case *appsv1.ReplicaSet:
		return composepod.FinishedCount(a)
	case *appsv1.Deployment:
		if !composepod.MayFinish(a.Spec.Template.Annotations) {
			return 0
		}
		for _, rs := range owners.Controlled[*appsv1.ReplicaSet](v, a) {
			if rs.Annotations[revisions.Annotation] == a.Annotations[revisions.Annotation] {
				return composepod.FinishedCount(rs)
			}
		}
	}
	return 0
}

// cronJobStatus returns the status of the newest Job, except that a failure lasts until a later Job has succeeded.
func cronJobStatus(v fsm.View, app *fsm.Object, now time.Time) Status {
	newest := NewestJob(v, app)
	if newest == nil {
		return Status{Health: Idle}
	}
	var all []*batchv1.Job
	for _, o := range Controlled(v, app) {
		if j, ok := o.Value.(*batchv1.Job); ok {
			all = append(all, j)
		}
	}
	s := StatusOf(v, newest, now)
	if LastFailedJob(app.Value.(*batchv1.CronJob), all) != nil {
		s.Health = Down
	} else if jobutil.End(&newest.Value.(*batchv1.Job).Status) != nil {
		s.Health = Idle
	}
	return s
}

// LastFailedJob returns the newest of a CronJob's Jobs that has failed, unless the CronJob has succeeded since.
func LastFailedJob(c *batchv1.CronJob, all []*batchv1.Job) (last *batchv1.Job) {
	for _, j := range all {
		superseded := j.CreationTimestamp.Before(c.Status.LastSuccessfulTime)
		isNewer := last == nil || last.CreationTimestamp.Before(&j.CreationTimestamp)
		if jobutil.Is(&j.Status, batchv1.JobFailed) && !superseded && isNewer {
			last = j
		}
	}
	return last
}

// Earlier returns the earlier time. The zero time means never.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Controlled returns the objects that the owner controls.
func Controlled(v fsm.View, owner *fsm.Object) (all []*fsm.Object) {
	for o := range v.ByIndex("", kinds.ByOwner, string(owner.Value.GetUID())) {
		if o.Namespace == owner.Namespace && metav1.IsControlledBy(o.Value, owner.Value) {
			all = append(all, o)
		}
	}
	return all
}

// Pods returns the pods of an app.
func Pods(v fsm.View, app *fsm.Object) []*corev1.Pod { return appendPods(nil, v, app, maxOwners) }

func appendPods(all []*corev1.Pod, v fsm.View, o *fsm.Object, depth int) []*corev1.Pod {
	if pod, ok := o.Value.(*corev1.Pod); ok {
		return append(all, pod)
	}
	if depth > 0 && ID(o.Key) != "" {
		for _, child := range Controlled(v, o) {
			all = appendPods(all, v, child, depth-1)
		}
	}
	return all
}

// NewestJob returns the newest Job of a CronJob, or nil.
func NewestJob(v fsm.View, cronJob *fsm.Object) (newest *fsm.Object) {
	for _, o := range Controlled(v, cronJob) {
		if j, ok := o.Value.(*batchv1.Job); ok && (newest == nil || !newest.Value.GetCreationTimestamp().After(j.CreationTimestamp.Time)) {
			newest = o
		}
	}
	return newest
}

// census counts the pods of an app. A stranded pod is on a lost node, and is being deleted or replaced by a stand-in.
type census struct {
	ready, faulty, stranded, changing int32
	// lastFailed is set if no pod is newer than a failed pod.
	lastFailed bool
	// restoring is set if a pod is late because it is waiting for a restore.
	restoring bool
	recheck   time.Time
}

func count(v fsm.View, pods []*corev1.Pod, now time.Time) (c census) {
	var newest time.Time
	serving := sets.New[types.UID]()
	replicas := sets.New(podmove.Replicas(pods)...)
	for _, pod := range pods {
		s := PodStatusOf(v, pod, now)
		c.recheck = Earlier(c.recheck, s.Recheck)
		c.restoring = c.restoring || s.Restoring
		if s.Serves {
			serving.Insert(podmove.SlotID(pod))
		}
		if pod.CreationTimestamp.After(newest) {
			newest = pod.CreationTimestamp.Time
			c.lastFailed = false
		}
		switch {
		case podrules.HasEnded(pod):
			c.lastFailed = c.lastFailed || s.Faulty && pod.CreationTimestamp.Time.Equal(newest)
		case s.Faulty && (s.State == Ending || podmove.IsMoving(pod)):
			c.stranded++
		case podutil.Active(pod) && !replicas.Has(pod): // another pod is doing its work
		case s.Faulty:
			c.faulty++
		case s.State != Ready:
			c.changing++
		}
	}
	c.ready = int32(serving.Len())
	return c
}

// refused reports whether admission has rejected a pod of a workload that has no condition for that.
func refused(v fsm.View, app *fsm.Object) bool {
	if app.Resource == deployments {
		return false
	}
	for o := range v.List("events", app.Namespace) {
		if e := o.Value.(*corev1.Event); e.Reason == "FailedCreate" && e.InvolvedObject.UID == app.Value.GetUID() {
			return true
		}
	}
	return false
}

// goal is what a workload says about itself.
type goal struct {
	desired         int32
	rolling, failed bool
}

func goalOf(app fsm.Value) goal {
	switch a := app.(type) {
	case *appsv1.Deployment:
		return deploymentGoal(a)
	case *appsv1.StatefulSet:
		held := ptr.Deref(ptr.Deref(a.Spec.UpdateStrategy.RollingUpdate, appsv1.RollingUpdateStatefulSetStrategy{}).Partition, 0)
		return goal{desired: ptr.Deref(a.Spec.Replicas, 1), rolling: a.Status.UpdatedReplicas+held < a.Status.Replicas}
	case *appsv1.DaemonSet:
		return goal{desired: a.Status.DesiredNumberScheduled, rolling: a.Status.UpdatedNumberScheduled < a.Status.CurrentNumberScheduled}
	case *appsv1.ReplicaSet:
		return goal{desired: ptr.Deref(a.Spec.Replicas, 1)}
	case *corev1.ReplicationController:
		return goal{desired: ptr.Deref(a.Spec.Replicas, 1)}
	case *batchv1.Job:
		if jobutil.End(&a.Status) != nil || ptr.Deref(a.Spec.Suspend, false) {
			return goal{failed: jobutil.Is(&a.Status, batchv1.JobFailed)}
		}
		return goal{desired: min(max(a.Status.Active, 1), ptr.Deref(a.Spec.Parallelism, 1))}
	case *corev1.Pod:
		if a.Status.Phase != corev1.PodSucceeded {
			return goal{desired: 1, failed: a.Status.Phase == corev1.PodFailed}
		}
	}
	return goal{}
}

func deploymentGoal(d *appsv1.Deployment) goal {
	g := goal{desired: ptr.Deref(d.Spec.Replicas, 1), rolling: d.Status.UpdatedReplicas < d.Status.Replicas}
	incomplete := g.rolling || d.Status.ReadyReplicas < g.desired
	g.failed = incomplete && slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool {
		rejected := c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue
		stalled := c.Type == appsv1.DeploymentProgressing && c.Status == corev1.ConditionFalse
		return rejected || stalled
	})
	return g
}
