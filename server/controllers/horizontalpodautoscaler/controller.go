package horizontalpodautoscaler

import (
	"cmp"
	"context"
	"fmt"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const resource = "horizontalpodautoscalers.autoscaling"

// Metrics provides the resource usage of pods.
type Metrics interface {
	// Known returns a pod's most recent usage from a cache, or nil.
	Known(pod *corev1.Pod) *metricsv1beta1.PodMetrics
	// Changed returns a channel that is closed when new usage data arrives.
	Changed() <-chan struct{}
}

// scaler holds the state that the controller keeps between plans. Only one goroutine uses it.
type scaler struct {
	ctx      context.Context
	kinds    *kinds.Registry
	metrics  Metrics
	fetcher  *Fetcher
	follower *Follower
	history  map[fsm.Key]*history
}

// New returns the controller. It can scale any kind in r that has a scale subresource, and follows traffic until ctx ends.
func New(ctx context.Context, r *kinds.Registry, metrics Metrics, fetcher *Fetcher, follower *Follower) controllers.Controller {
	s := &scaler{ctx, r, metrics, fetcher, follower, map[fsm.Key]*history{}}
	return controllers.Controller{
		Name:    "horizontal-pod-autoscaler",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: controllers.Self, "deployments.apps": belowMinimum},
		Wake:    metrics.Changed,
		Inbox:   follower.inbox,
		Plan:    s.plan,
	}
}

// planner builds one plan for one autoscaler.
type planner struct {
	plan    *controllers.Plan
	view    fsm.View
	now     time.Time
	metrics Metrics
	client  metricsClient
	traffic *collector.TrafficRound // the latest round of the namespace, or nil
	kindOf  func(autoscalingv2.CrossVersionObjectReference) (*kinds.Kind, error)
	history *history
	hpa     *autoscalingv2.HorizontalPodAutoscaler       // as stored
	next    *autoscalingv2.HorizontalPodAutoscalerStatus // the new status
	scale   *autoscalingv1.Scale                         // of the target
	pods    []*corev1.Pod                                // that the target selects
}

func (s *scaler) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	followsRound := key.Resource == surges
	key.Resource = resource
	stored, ok := v.Get(key)
	if !ok {
		delete(s.history, key)
		s.follower.forget(key)
		return controllers.Plan{}
	}
	t := s.newPlanner(v, stored, now)
	target, err := s.target(v, t.hpa)
	if err == nil {
		t.scale, err = target.scale()
	}
	if err == nil {
		t.history.begin(t.scale.Spec.Replicas, now)
	}
	if !followsRound {
		return t.regularPlan(target, err)
	}
	if err == nil && t.meetSurge(target, s.follower.Hurry) {
		t.updateStatus()
	}
	return *t.plan
}

func (s *scaler) newPlanner(v fsm.View, stored *fsm.Object, now time.Time) *planner {
	hpa := stored.Value.(*autoscalingv2.HorizontalPodAutoscaler)
	h := s.history[stored.Key]
	if h == nil || h.uid != hpa.UID {
		h = &history{uid: hpa.UID}
		s.history[stored.Key] = h
	}
	if h.loads == nil || h.generation != hpa.Generation {
		h.loads = map[string]*load{}
		h.generation = hpa.Generation
	}
	t := &planner{plan: &controllers.Plan{}, view: v, now: now, metrics: s.metrics, history: h, hpa: hpa, next: hpa.Status.DeepCopy()}
	t.kindOf = s.kindOf
	t.client = metricsClient{s.fetcher, &h.round, hpa.Namespace}
	if usesBuiltIn(hpa) {
		t.traffic = s.follower.follow(s.ctx, stored.Key)
	} else {
		s.follower.forget(stored.Key)
	}
	return t
}

// regularPlan reads all metrics. If the target or its scale could not be read, it scales nothing, and reports targetErr.
func (t *planner) regularPlan(to *target, targetErr error) controllers.Plan {
	t.history.round.begin(t.now)
	t.next.ObservedGeneration = ptr.To(t.hpa.Generation)
	isEdited := ptr.Deref(t.hpa.Status.ObservedGeneration, 0) != t.hpa.Generation
	switch {
	case targetErr != nil:
		t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionFalse, "FailedGetScale",
			"the HPA controller was unable to get the target's current scale: %v", targetErr)
		t.plan.Record(resource, t.hpa, corev1.EventTypeWarning, "FailedGetScale", targetErr.Error())
	case t.history.resizedWithin(minResizeInterval, t.now) && !isEdited:
		return controllers.Plan{}
	default:
		t.setCondition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "SucceededGetScale",
			"the HPA controller was able to get the target's current scale")
		t.run(to)
	}

	if t.history.round.pending || t.awaitsTarget() {
		// Discard this plan, and try again when the metrics or the target may have arrived.
		t.history.round.waited = t.now
		return controllers.Plan{Again: t.now.Add(fetchPoll)}
	}
	t.updateStatus()
	return *t.plan
}

func (t *planner) updateStatus() {
	if !equality.Semantic.DeepEqual(&t.hpa.Status, t.next) {
		hpa := t.hpa.DeepCopy()
		hpa.Status = *t.next
		t.plan.UpdateStatus(resource, hpa)
	}
}

// target is the object that an autoscaler scales.
type target struct {
	kind   *kinds.Kind
	object fsm.Value
}

func (s *scaler) target(v fsm.View, hpa *autoscalingv2.HorizontalPodAutoscaler) (*target, error) {
	ref := hpa.Spec.ScaleTargetRef
	k, err := s.kindOf(ref)
	if err != nil {
		return nil, err
	}
	o, ok := v.Get(k.Key(hpa.Namespace, ref.Name))
	if ok && k.Custom != nil { // use the stored version, so that the plan never waits for a conversion
		k = cmp.Or(k.Custom.Versions[o.Value.(*kinds.CustomObject).APIVersion], k)
	}
	if sub := k.Subresources["scale"]; sub.Get == nil || sub.Update == nil {
		return nil, fmt.Errorf("the server could not find the requested resource: %s has no scale in %s", k.GroupResource(), k.GVK.Version)
	}
	if !ok || !k.Namespaced { // permissions in one namespace must not allow scaling a cluster-scoped object
		return nil, fmt.Errorf("%s %q not found", k.GroupResource(), ref.Name)
	}
	return &target{k, o.Value}, nil
}

func (s *scaler) kindOf(ref autoscalingv2.CrossVersionObjectReference) (*kinds.Kind, error) {
	gv, err := schema.ParseGroupVersion(ref.APIVersion)
	if err != nil {
		return nil, err
	}
	if k := s.kinds.ByGroupKind(gv.WithKind(ref.Kind).GroupKind()); k != nil {
		return k, nil
	}
	return nil, fmt.Errorf("no matches for kind %q in group %q", ref.Kind, gv.Group)
}

func (t *target) scale() (*autoscalingv1.Scale, error) {
	body, err := t.kind.Subresources["scale"].Get(t.object)
	if err != nil {
		return nil, err
	}
	return body.(*autoscalingv1.Scale), nil
}

// resized returns a copy of the target with the given number of replicas.
func (t *target) resized(s *autoscalingv1.Scale, replicas int32) (fsm.Value, error) {
	s = s.DeepCopy()
	s.Spec.Replicas = replicas
	obj := t.object.DeepCopyObject().(fsm.Value)
	errs := t.kind.Subresources["scale"].Update(obj, s)
	return obj, errs.ToAggregate()
}

// setCondition updates a condition. Its transition time only changes if its status does.
func (t *planner) setCondition(condition autoscalingv2.HorizontalPodAutoscalerConditionType, status corev1.ConditionStatus,
	reason, format string, args ...any) {
	var c *autoscalingv2.HorizontalPodAutoscalerCondition
	for i := range t.next.Conditions {
		if t.next.Conditions[i].Type == condition {
			c = &t.next.Conditions[i]
		}
	}
	if c == nil {
		t.next.Conditions = append(t.next.Conditions, autoscalingv2.HorizontalPodAutoscalerCondition{Type: condition})
		c = &t.next.Conditions[len(t.next.Conditions)-1]
	}
	if c.Status != status {
		c.LastTransitionTime = *t.timestamp()
	}
	c.Status = status
	c.Reason = reason
	c.Message = fmt.Sprintf(format, args...)
}

func (t *planner) timestamp() *metav1.Time {
	at := metav1.NewTime(t.now.Truncate(time.Second))
	return &at
}
