package rolloutguard

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/owners"
)

const (
	name        = "rollout-guard"
	deployments = "deployments.apps"
	replicaSets = "replicasets.apps"
	// interval is the time between two looks at a trial.
	interval = time.Second
)

// New returns the controller for one term of a leader. Its requests to agents stop when ctx is canceled.
func New(ctx context.Context, read ReadCounters) controllers.Controller {
	meters := map[fsm.Key]*meter{}
	plan := func(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
		t, isRunning := readTrial(v, key)
		if !isRunning {
			delete(meters, key)
			return p
		}
		if meters[key] == nil {
			meters[key] = &meter{read: read, lastTick: now, counters: map[string]map[uint64]nodestats.Counter{}}
		}
		measured := meters[key].measure(ctx, v, t, now)
		t.record(&p, t.judge(measured))
		p.At(now.Add(interval))
		return p
	}
	return newController(plan)
}

// NewOptimist returns a controller for holt plan, which lets a trial pass as soon as its pod is ready.
func NewOptimist() controllers.Controller {
	plan := func(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
		if t, isRunning := readTrial(v, key); isRunning && t.isReady() {
			t.record(&p, verdict{state: guard.Passed})
		}
		return p
	}
	return newController(plan)
}

// newController also watches pods, because the status of a ReplicaSet does not show that its pod on trial has become ready.
func newController(plan func(fsm.View, fsm.Key, time.Time) controllers.Plan) controllers.Controller {
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{replicaSets: ifTrying, "pods": trialOfPod}
	return controllers.Controller{Name: name, Plan: plan, Watches: watches}
}

func trialOfPod(v fsm.View, pod *fsm.Object) []fsm.Key {
	set := owners.ReplicaSetOf(v, pod.Value.(*corev1.Pod))
	if set == nil || guard.StateOf(set.Annotations) != guard.Trying {
		return nil
	}
	return []fsm.Key{{Resource: replicaSets, Namespace: set.Namespace, Name: set.Name}}
}

func ifTrying(_ fsm.View, o *fsm.Object) []fsm.Key {
	if guard.StateOf(o.Value.GetAnnotations()) != guard.Trying {
		return nil
	}
	return []fsm.Key{o.Key}
}

// record plans to store a verdict, if the trial has reached one.
func (t trial) record(p *controllers.Plan, v verdict) {
	if v.state == "" {
		return
	}
	next := t.set.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, guard.StateAnnotation, string(v.state))
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, guard.EvidenceAnnotation, v.evidence)
	if t.pod != nil {
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, guard.PodAnnotation, t.pod.Name)
	}
	if v.failedRequests {
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, guard.FailedRequestsAnnotation, "true")
	}
	p.Update(replicaSets, next)
	if v.state == guard.Rejected {
		p.Report(deployments, t.deployment, corev1.EventTypeWarning, "RolloutRejected", "Rejected replica set "+next.Name+": "+v.evidence)
	} else {
		p.Report(deployments, t.deployment, corev1.EventTypeNormal, "RolloutPassed", "Replica set "+next.Name+" may roll out: "+v.evidence)
	}
}
