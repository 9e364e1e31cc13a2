package sleepwake

import (
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// NewPreview returns a controller for holt plan. It wakes the sleeping apps that a change would wake, and lets none fall asleep.
func NewPreview() controllers.Controller {
	plan := func(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
		stored, exists := v.Get(key)
		if !exists {
			return p
		}
		app, _ := sleeping.AppOf(stored)
		mustWake := app.HasChanged || !appsleep.IsRequested(app.Value.GetAnnotations())
		if app.Status.Phase == appsleep.Asleep && mustWake && !app.IsOff() {
			status := app.Status
			status.Phase = appsleep.Waking
			setStatus(&p, app, status)
		}
		return p
	}
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{sleeping.Deployments: selfIfSleeper, sleeping.StatefulSets: selfIfSleeper}
	return controllers.Controller{Name: name, Watches: watches, Plan: plan}
}
