package admission

import (
	"context"

	"github.com/holt-project/holt/fsm"
)

// Settler waits until the store shows everything that earlier leaders committed, and returns the current leader's term.
// Once the store has caught up, the call returns immediately.
type Settler interface {
	Settle(ctx context.Context) (term uint64, err error)
}

// Current returns the step that gives the later steps an up-to-date view. Without it, a server that has just become the
// leader could admit a write without seeing a rule that the cluster has already committed.
func Current(store Viewer, s Settler) Step {
	return func(ctx context.Context, a *Attributes) error {
		if a.isTrial {
			return nil
		}
		term, err := s.Settle(ctx)
		if err != nil {
			return err
		}
		a.Term = term
		a.View = store.View()
		return nil
	}
}

// find returns the object with the key, or false if it does not exist or is not a T.
func find[T fsm.Value](a *Attributes, key fsm.Key) (T, bool) {
	o, ok := a.View.Get(key)
	if !ok {
		var none T
		return none, false
	}
	obj, ok := o.Value.(T)
	return obj, ok
}

// newestDefault returns the most recently created object of the resource that has one of the annotations set to "true",
// which is how a default class is marked. If several are equally new, it returns the first by name.
func newestDefault[T fsm.Value](a *Attributes, resource string, annotations ...string) (best T, ok bool) {
	for o := range a.View.List(resource, "") {
		obj, is := o.Value.(T)
		if !is || !markedAsDefault(obj, annotations) {
			continue
		}
		if !ok || obj.GetCreationTimestamp().After(best.GetCreationTimestamp().Time) {
			best = obj
			ok = true
		}
	}
	return best, ok
}

func markedAsDefault(obj fsm.Value, annotations []string) bool {
	for _, key := range annotations {
		if obj.GetAnnotations()[key] == "true" {
			return true
		}
	}
	return false
}
