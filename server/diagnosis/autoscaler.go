package diagnosis

import (
	"fmt"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
)

const noPodsAdvice = "find out why the workload has no running pod"

// autoscalerAdvice matches the reasons and messages of Kubernetes' autoscaler.
var autoscalerAdvice = []advice{
	{"FailedGetScale", "fix the apiVersion, kind and name in scaleTargetRef, or delete the autoscaler if its workload is gone"},
	{"missing request", "give every container of the workload a request for that resource"},
	{"AmbiguousSelector", "keep only one autoscaler for these pods"},
	{"has not reported its open", "bring that node back, or upgrade it; until then, the autoscaler only adds pods"},
	{"has no labels", "remove the metric's selector"},
	{"no pods returned", noPodsAdvice},
	{"pods might be unready", noPodsAdvice},
	{"", "fix the autoscaler's metrics, or start the adapter that serves them"},
}

func (v visit) autoscaler(h *autoscalingv2.HorizontalPodAutoscaler) {
	v.checked("the autoscaler's conditions")
	v.state("scales %s/%s", strings.ToLower(h.Spec.ScaleTargetRef.Kind), h.Spec.ScaleTargetRef.Name)
	v.rivalAutoscaler(h)
	for _, c := range h.Status.Conditions {
		cause := holtapi.Joined("cannot scale", c.Reason, c.Message)
		switch {
		case c.Type == autoscalingv2.ScalingLimited:
			if c.Status == corev1.ConditionTrue && c.Reason == "TooManyReplicas" {
				v.advise(fmt.Sprintf("has reached its maximum of %d replicas", h.Spec.MaxReplicas),
					"raise maxReplicas, or find out why the load is so high", v.kubectl("describe"))
			}
		case c.Reason == "TargetAsleep":
			v.note("%s", c.Message)
		case c.Status != corev1.ConditionFalse, c.Reason == "ScalingDisabled":
		case c.Type != autoscalingv2.AbleToScale && c.Type != autoscalingv2.ScalingActive:
		case v.Now.Sub(c.LastTransitionTime.Time) < conditionGrace: // new pods have no metrics yet
			v.wait(cause, "wait for its next attempt; if this persists, "+adviceFor(autoscalerAdvice, cause), v.kubectl("describe"))
		default:
			v.warn(cause, adviceFor(autoscalerAdvice, cause), v.kubectl("describe"))
		}
	}
}

// rivalAutoscaler warns about an earlier autoscaler with the same target, so that a pair is reported once.
func (v visit) rivalAutoscaler(h *autoscalingv2.HorizontalPodAutoscaler) {
	for o := range v.View.List(holtapi.Autoscalers, h.Namespace) {
		if o.Name == h.Name {
			return
		}
		target := o.Value.(*autoscalingv2.HorizontalPodAutoscaler).Spec.ScaleTargetRef
		if target.Kind == h.Spec.ScaleTargetRef.Kind && target.Name == h.Spec.ScaleTargetRef.Name && v.mayQuietly("get", o.Key) {
			v.warn(Label(o.Key)+" scales the same workload, so they undo each other's work", "delete one of them, and put all metrics into the other", "")
			return
		}
	}
}

// autoscalers follows a workload to the autoscalers that target it.
func (v visit) autoscalers(app *fsm.Object) {
	for o := range v.View.List(holtapi.Autoscalers, app.Namespace) {
		h := o.Value.(*autoscalingv2.HorizontalPodAutoscaler)
		if Scales(h, app) && v.mayQuietly("get", o.Key) {
			v.amend(func() { v.at(o.Resource, o.Namespace, o.Name).autoscaler(h) }, func(f *holtapi.Finding) bool {
				f.Related = true
				return !f.Transient()
			})
		}
	}
}

// Scales reports whether the app is the target of an autoscaler in its namespace.
func Scales(h *autoscalingv2.HorizontalPodAutoscaler, app *fsm.Object) bool {
	target := h.Spec.ScaleTargetRef
	return target.Name == app.Name && Label(app.Key) == strings.ToLower(target.Kind)+"/"+target.Name
}
