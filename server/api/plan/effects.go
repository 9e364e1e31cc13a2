package plan

import (
	"cmp"
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
)

// effects compares a fork before and after a plan, as far as the user may read it.
type effects struct {
	parts         Parts
	user          auth.User
	before, after fsm.View
	endReasons    map[types.UID]string
}

func (e effects) addTo(ctx context.Context, r *holtapi.PlanReport, rejections map[fsm.Key]error) {
	if e.parts.Review != nil {
		review := e.parts.Review(e.after, rights.Of(ctx, e.parts.Authz, e.user))
		for i := range r.Objects {
			if r.Objects[i].Action != holtapi.ActionRefused {
				review(&r.Objects[i])
			}
		}
	}
	for _, p := range e.pods() {
		if e.mayList(ctx, "pods", p.Namespace) {
			r.Pods = append(r.Pods, p)
		}
	}
	for _, key := range sortedKeys(rejections) {
		// After a real apply the user would read the reason in an Event.
		if k := e.parts.Kinds.ByStore(key.Resource); k != nil && e.mayList(ctx, "events", key.Namespace) {
			r.Blocked = append(r.Blocked, holtapi.PlannedObject{Kind: k.GVK.Kind, Namespace: key.Namespace, Name: key.Name,
				Action: holtapi.ActionRefused, Reason: rejections[key].Error()})
		}
	}
	// The note depends only on permissions, so it does not reveal whether anything is left out.
	if !e.mayList(ctx, "pods", "") || !e.mayList(ctx, "events", "") {
		r.Notes = append(r.Notes, "pods are shown only in namespaces where you may list pods; blocked workloads are shown only where you may list events")
	}
}

func (e effects) mayList(ctx context.Context, resource, namespace string) bool {
	allowed, _ := e.parts.Authz.Authorize(ctx, auth.Attributes{User: e.user, Verb: "list", ResourceRequest: true, Version: "v1",
		Resource: resource, Namespace: namespace})
	return allowed
}

func (e effects) pods() (pods []holtapi.PlannedPod) {
	for o := range e.before.List("pods", "") {
		pod := o.Value.(*corev1.Pod)
		next := samePod(e.after, o)
		if podutil.Active(pod) && (next == nil || !podutil.Active(next)) {
			pods = append(pods, holtapi.PlannedPod{Namespace: pod.Namespace, Name: pod.Name, Action: holtapi.ActionEnd,
				Node: pod.Spec.NodeName, Reason: e.endReasons[pod.UID]})
		}
	}
	for o := range e.after.List("pods", "") {
		pod := o.Value.(*corev1.Pod)
		old := samePod(e.before, o)
		switch {
		case !podutil.Active(pod):
		case old == nil:
			pods = append(pods, newPod(pod))
		case old.Spec.NodeName != pod.Spec.NodeName:
			pods = append(pods, holtapi.PlannedPod{Namespace: pod.Namespace, Name: pod.Name, Action: holtapi.ActionPlace, Node: pod.Spec.NodeName})
		}
	}
	slices.SortFunc(pods, func(a, b holtapi.PlannedPod) int {
		return cmp.Or(cmp.Compare(a.Action, b.Action), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Node, b.Node), cmp.Compare(a.Reason, b.Reason))
	})
	return pods
}

func newPod(pod *corev1.Pod) holtapi.PlannedPod {
	p := holtapi.PlannedPod{Namespace: pod.Namespace, Name: pod.Name, Action: holtapi.ActionCreate, Node: pod.Spec.NodeName}
	if pod.GenerateName != "" && pod.Labels[appsv1.StatefulSetPodNameLabel] == "" {
		p.Name = pod.GenerateName + "*"
	}
	if p.Node == "" {
		p.Action = holtapi.ActionWait
		p.Reason = "scheduler \"" + pod.Spec.SchedulerName + "\" did not assign it to a node in the plan"
		if c := podutil.Condition(pod, corev1.PodScheduled); c != nil {
			p.Reason = c.Message
		}
	}
	return p
}
