package observer

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/monitoring/history/changes"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	pods   = "pods"
	events = "events"

	// batchDelay lets events accumulate. After a costly batch, the delay is restFactor times its cost.
	batchDelay = 200 * time.Millisecond
	restFactor = 20
	// maxBatchCost bounds the time that one batch spends on describing edits. It skips the remaining ones.
	maxBatchCost = 250 * time.Millisecond
	maxMessage   = 500
)

// watched lists the resources whose events matter. Apart from pods and Events, these are the ones whose edits can break an app.
var watched = []string{pods, events, "deployments.apps", "statefulsets.apps", "daemonsets.apps", "cronjobs.batch",
	"secrets", "configmaps", "services", "networkpolicies.networking.k8s.io", ingress.Resource, gateway.HTTPRoutes, gateway.GRPCRoutes,
	"serviceaccounts", "roles.rbac.authorization.k8s.io", "rolebindings.rbac.authorization.k8s.io"}

// watch follows the store until ctx is canceled.
func (o Observer) watch(ctx context.Context) {
	watches := map[string]*fsm.Watch{}
	for {
		revision := o.Store.View().Revision()
		start := time.Now()
		var batch []fsm.Event
		for _, resource := range watched {
			batch = append(batch, o.poll(watches, resource, revision)...)
		}
		// The order matters across resources, because a rollout clears the losses that came before it.
		slices.SortFunc(batch, func(a, b fsm.Event) int { return cmp.Compare(a.Object.Revision, b.Object.Revision) })
		o.Observe(batch, start)
		o.Record.Expire(start)
		if !sleep.For(ctx, max(batchDelay, restFactor*time.Since(start))) {
			return
		}
		if err := o.Store.WaitChange(ctx, revision, watched...); err != nil {
			return
		}
	}
}

// poll returns the new events of a resource. If there is no watch yet, or events have been lost, it starts one at revision.
func (o Observer) poll(watches map[string]*fsm.Watch, resource string, revision uint64) []fsm.Event {
	if w := watches[resource]; w != nil {
		if batch, err := w.Poll(); err == nil {
			return batch
		}
	}
	watches[resource], _ = o.Store.Watch(resource, "", revision) // if this fails too, the next batch tries again
	if resource == events {
		for stored := range o.Store.View().List(events, "") {
			o.observeEvent(stored.Value.(*corev1.Event))
		}
	}
	return nil
}

// Observe records a batch of events that have happened at about the given time.
func (o Observer) Observe(batch []fsm.Event, now time.Time) {
	start := time.Now()
	view := o.Store.View()
	for _, e := range batch {
		switch value := e.Object.Value.(type) {
		case *corev1.Event:
			if e.Type != fsm.Deleted {
				o.observeEvent(value)
			}
		case *corev1.Pod:
			o.observePod(view, e, now)
			o.observeReadiness(e, now)
		default:
			if time.Since(start) < maxBatchCost {
				o.observeEdit(e, now)
			}
		}
	}
}

func (o Observer) observeEvent(e *corev1.Event) {
	ref := e.InvolvedObject
	// Anyone who may create Events could otherwise invent warnings about the objects of other namespaces.
	if e.Type != corev1.EventTypeWarning || ref.UID == "" || ref.Namespace != e.Namespace {
		return
	}
	if kind := o.Kinds.ByGroupKind(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind()); kind != nil {
		o.Record.AddWarning(kind.Key(ref.Namespace, ref.Name), e)
	}
}

func (o Observer) observeEdit(e fsm.Event, now time.Time) {
	kind, summary, ok := changes.Describe(e)
	if !ok {
		return
	}
	if kind == holtapi.ChangeRollout || kind == holtapi.ChangeDeleted {
		o.Record.ForgetLosses(e.Object.Key)
	}
	edit := observed.Edit{Time: now, Summary: summary, User: e.User, Created: kind == holtapi.ChangeCreated, Rollout: kind == holtapi.ChangeRollout}
	edit.Restart = edit.Rollout && apps.OnlyRestarted(e.Prev.Value, e.Object.Value)
	if e.Type == fsm.Modified {
		edit.Keys = changedKeys(e.Prev.Value, e.Object.Value)
	}
	o.Record.AddEdit(e.Object.Key, edit)
}

// changedKeys returns the first few keys of a Secret or a ConfigMap that have got a new value.
func changedKeys(before, after fsm.Value) (keys []string) {
	const maxKeys = 16
	switch current := after.(type) {
	case *corev1.Secret:
		for key, value := range current.Data {
			if !bytes.Equal(value, before.(*corev1.Secret).Data[key]) {
				keys = append(keys, key)
			}
		}
	case *corev1.ConfigMap:
		for key, value := range current.Data {
			if value != before.(*corev1.ConfigMap).Data[key] {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return slices.Clone(keys[:min(len(keys), maxKeys)])
}

// observePod records a pod that stops although its workload still wants it. A workload's own controller deletes pods without
// a user and without a DisruptionTarget condition, so rollouts and scaling do not count. Neither do drains and lost nodes,
// which are reported for the node, nor the pods of Jobs, whose controller counts their failures.
func (o Observer) observePod(view fsm.View, e fsm.Event, now time.Time) {
	pod := e.Object.Value.(*corev1.Pod)
	wasActive := e.Prev != nil && podutil.Active(e.Prev.Value.(*corev1.Pod))
	isActive := e.Type != fsm.Deleted && podutil.Active(pod)
	if !wasActive || isActive || pod.Spec.RestartPolicy != corev1.RestartPolicyAlways {
		return
	}
	if node := volumeutil.Node(view, pod.Spec.NodeName); node == nil || node.Spec.Unschedulable || !podrules.NodeReady(node) {
		return
	}
	loss := observed.Loss{Time: now, Pod: pod.Name}
	disruption := podutil.Condition(pod, corev1.DisruptionTarget)
	switch {
	case pod.Status.Phase == corev1.PodFailed:
		loss.Failed = true
		loss.Reason = pod.Status.Reason
		loss.Message = pod.Status.Message
	case disruption != nil && disruption.Status == corev1.ConditionTrue:
		loss.Reason = disruption.Reason
		loss.Message = disruption.Message
		loss.User = e.User
	case e.User != "":
		loss.User = e.User
	default:
		return
	}
	loss.Reason = plaintext.ShortLine(loss.Reason, maxMessage)
	loss.Message = plaintext.ShortLine(loss.Message, maxMessage)
	o.Record.AddLoss(apps.Of(view, e.Object), loss)
}

// observeReadiness records a pod that stops being ready because of a readiness probe. Restarts and lost nodes have their own
// symptoms.
func (o Observer) observeReadiness(e fsm.Event, now time.Time) {
	pod := e.Object.Value.(*corev1.Pod)
	if e.Type != fsm.Modified || !podutil.Ready(e.Prev.Value.(*corev1.Pod)) || podutil.Ready(pod) || !podutil.Active(pod) {
		return
	}
	for _, before := range e.Prev.Value.(*corev1.Pod).Status.ContainerStatuses {
		failsItsProbe := func(s corev1.ContainerStatus) bool {
			return s.Name == before.Name && !s.Ready && s.State.Running != nil && s.RestartCount == before.RestartCount
		}
		if slices.ContainsFunc(pod.Status.ContainerStatuses, failsItsProbe) {
			o.Record.AddLapse(pod, now)
			return
		}
	}
}
