package overview

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/kinds"
)

// checkServices examines the Services that are neither a load balancer nor the backend of a site.
func checkServices(r *Result, in Input) {
	for o := range in.objects("services") {
		kind := o.Value.(*corev1.Service).Spec.Type
		if kind != corev1.ServiceTypeLoadBalancer && !in.examiner.IsBackend(o.Key) {
			r.examineOther(in, o)
		}
	}
}

// checkOthers examines autoscalers, the custom resources of operators, and any other object that keeps getting a warning.
func checkOthers(r *Result, in Input) {
	for o := range in.objects(holtapi.Autoscalers) {
		r.examineOther(in, o)
	}
	examined := map[fsm.Key]bool{}
	for o := range in.objects(kinds.CustomObjects) {
		if !diagnosis.IsKnownKind(o.Resource) && diagnosis.MayReportFailure(o) {
			examined[o.Key] = true
			r.examineOther(in, o)
		}
	}
	for _, key := range in.Diagnoses.Observed.Warned(in.Now) {
		o, exists := in.View.Get(key)
		if exists && in.covers(o) && !examined[key] && !diagnosis.IsKnownKind(key.Resource) && o.Value.GetDeletionTimestamp() == nil {
			r.examineOther(in, o)
		}
	}
}

func (r *Result) examineOther(in Input, o *fsm.Object) {
	before := len(r.found)
	r.examine(in, o)
	if len(r.found) > before {
		r.Others = append(r.Others, o.Key)
	}
}
