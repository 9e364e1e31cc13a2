package horizontalpodautoscaler

import (
	"cmp"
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
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const resource = "horizontalpodautoscalers.autoscaling"

// Metrics knows what pods take.
type Metrics interface {
	// Known returns what a pod took lately, without asking anybody, or nil.
	Known(pod *corev1.Pod) *metricsv1beta1.PodMetrics
	// Changed returns a channel that is closed when there is something new.
	Changed() <-chan struct{}
}

// scaler is the controller's memory. One goroutine uses it.
type scaler struct {
	kinds   *kinds.Registry
	metrics Metrics
	fetcher *Fetcher
	past    map[fsm.Key]*history
}

// New returns the controller. It scales what r knows to have a scale.
func New(r *kinds.Registry, metrics Metrics, fetcher *Fetcher) controllers.Controller {
	s := &scaler{r, metrics, fetcher, map[fsm.Key]*history{}}
	return controllers.Controller{
		Name:    "horizontal-pod-autoscaler",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: controllers.Self},
		Wake:    metrics.Changed,
		Plan:    s.plan,
	}
}

// turn is one plan for one autoscaler.
type turn struct {
	plan    *controllers.Plan
	view    fsm.View
	now     time.Time
	metrics Metrics
	client  metricsClient
	kindOf  func(autoscalingv2.CrossVersionObjectReference) (*kinds.Kind, error)
	past    *history
	hpa     *autoscalingv2.HorizontalPodAutoscaler       // as it is stored
	next    *autoscalingv2.HorizontalPodAutoscalerStatus // what the status is to be
	scale   *autoscalingv1.Scale                         // of the target
	pods    []*corev1.Pod                                // that the target selects
}

func (s *scaler) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		delete(s.past, key)
		return p
	}
	hpa := stored.Value.(*autoscalingv2.HorizontalPodAutoscaler)
	if s.past[key] == nil || s.past[key].uid != hpa.UID {
		s.past[key] = &history{uid: hpa.UID}
	}
	t := &turn{plan: &p, view: v, now: now, metrics: s.metrics, past: s.past[key], hpa: hpa, next: hpa.Status.DeepCopy()}
	t.kindOf = s.kindOf
	t.client = metricsClient{s.fetcher, &t.past.round, hpa.Namespace}
	t.past.round.begin(now)
	t.next.ObservedGeneration = ptr.To(hpa.Generation)
	target, err := s.target(v, hpa)
	if err == nil {
		t.scale, err = target.scale()
	}
	if err != nil {
		t.set(autoscalingv2.AbleToScale, corev1.ConditionFalse, "FailedGetScale",
			"the HPA controller was unable to get the target's current scale: %v", err)
		t.plan.Record(resource, hpa, corev1.EventTypeWarning, "FailedGetScale", err.Error())
	} else {
		t.past.begin(t.scale.Spec.Replicas, now)
		if t.past.rests(now) && ptr.Deref(hpa.Status.ObservedGeneration, 0) == hpa.Generation {
			return p
		}
		t.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, "SucceededGetScale",
			"the HPA controller was able to get the target's current scale")
		t.run(target)
	}
	if t.past.round.pending {
		t.past.round.waited = now
		return controllers.Plan{Again: now.Add(fetchPoll)}
	}
	if !equality.Semantic.DeepEqual(&hpa.Status, t.next) {
		hpa = hpa.DeepCopy()
		hpa.Status = *t.next
		p.UpdateStatus(resource, hpa)
	}
	return p
}

// target is what is scaled.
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
	if ok && k.Custom != nil { // scaled in its stored version, so no plan waits for a conversion
		k = cmp.Or(k.Custom.Versions[o.Value.(*kinds.CustomObject).APIVersion], k)
	}
	if sub := k.Subresources["scale"]; sub.Get == nil || sub.Update == nil {
		return nil, fmt.Errorf("the server could not find the requested resource: %s has no scale in %s", k.GroupResource(), k.GVK.Version)
	}
	if !ok || !k.Namespaced { // rights in one namespace must not scale a cluster-scoped object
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

// resized is the target with another size.
func (t *target) resized(s *autoscalingv1.Scale, replicas int32) (fsm.Value, error) {
	s = s.DeepCopy()
	s.Spec.Replicas = replicas
	obj := t.object.DeepCopyObject().(fsm.Value)
	return obj, t.kind.Subresources["scale"].Update(obj, s).ToAggregate()
}

// set changes a condition; its time changes only if its status does.
func (t *turn) set(condition autoscalingv2.HorizontalPodAutoscalerConditionType, status corev1.ConditionStatus, reason, format string, args ...any) {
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
		c.LastTransitionTime = *t.stamp()
	}
	c.Status, c.Reason, c.Message = status, reason, fmt.Sprintf(format, args...)
}

func (t *turn) stamp() *metav1.Time {
	at := metav1.NewTime(t.now.Truncate(time.Second))
	return &at
}
