package apiservice

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/kube-aggregator/pkg/apis/apiregistration/v1/helper"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// Checks reports whether aggregated API servers are responding.
type Checks interface {
	// Condition returns the Available condition without its time, or false if it is not known yet. It does not block.
	Condition(*apiregistrationv1.APIService) (apiregistrationv1.APIServiceCondition, bool)
	// Changed returns a channel that is closed when a condition may have changed.
	Changed() <-chan struct{}
}

// NewAvailability returns the controller of the Available condition.
func NewAvailability(checks Checks) controllers.Controller {
	return controllers.Controller{
		Name:    "apiservice-availability-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{kinds.APIServices: controllers.Self},
		Wake:    checks.Changed,
		Plan: func(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
			o, ok := v.Get(key)
			if !ok {
				return p
			}
			s := o.Value.(*apiregistrationv1.APIService)
			want, known := checks.Condition(s)
			have := helper.GetAPIServiceConditionByType(s, apiregistrationv1.Available)
			upToDate := have != nil && have.Status == want.Status && have.Reason == want.Reason && have.Message == want.Message
			if !known || upToDate {
				return p
			}
			s = s.DeepCopy()
			want.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
			helper.SetAPIServiceCondition(s, want)
			p.UpdateStatus(kinds.APIServices, s)
			return p
		},
	}
}
