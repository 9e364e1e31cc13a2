package agreedfeatures

import (
	"maps"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/features"
)

// New returns the controller for one feature.
func New(feature string, servers *controllers.Agreement) controllers.Controller {
	// Any ConfigMap of the namespace will do, so that a sweep also plans while the list is missing.
	onlyKey := func(_ fsm.View, o *fsm.Object) []fsm.Key {
		if o.Namespace != features.Key.Namespace {
			return nil
		}
		return []fsm.Key{features.Key}
	}
	return controllers.Controller{
		Name:    "agreed-features-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{features.Key.Resource: onlyKey},
		Wake:    servers.Changed,
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) controllers.Plan {
			return plan(v, feature, servers.Support())
		},
	}
}

func plan(v fsm.View, feature string, support controllers.Support) (p controllers.Plan) {
	allKnow := support == controllers.AllKnow
	if support == controllers.Undecided || features.Known(v, feature) == allKnow {
		return p
	}
	stored := features.Stored(v)
	if stored == nil {
		p.Create(features.Key.Resource, features.List(feature))
		return p
	}
	next := stored.DeepCopy()
	if allKnow {
		next.Data = features.List(feature).Data
		maps.Copy(next.Data, stored.Data)
	} else {
		delete(next.Data, feature)
	}
	p.Update(features.Key.Resource, next)
	return p
}
