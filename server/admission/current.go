package admission

import (
	"context"

	"github.com/holt-project/holt/fsm"
)

// Settler makes sure that the store shows all that was committed by earlier leaders, and returns this one's term. It
// costs nothing once that is so.
type Settler interface {
	Settle(ctx context.Context) (term uint64, err error)
}

// Current returns the step that has the following ones decide on a state that lacks nothing: a server that has just
// become the leader may lag behind what its cluster has committed, a rule among it.
func Current(store Viewer, s Settler) Step {
	return func(ctx context.Context, a *Attributes) error {
		term, err := s.Settle(ctx)
		if err != nil {
			return err
		}
		a.Term, a.View = term, store.View()
		return nil
	}
}

// find returns an object of the type of T, or false.
func find[T fsm.Value](a *Attributes, key fsm.Key) (T, bool) {
	o, ok := a.View.Get(key)
	if !ok {
		var none T
		return none, false
	}
	obj, ok := o.Value.(T)
	return obj, ok
}

// newest returns the object of the resource that was made last among those that have the annotation with the value
// "true"; of several the first by name. That is how clusters mark a default.
func newest[T fsm.Value](a *Attributes, resource string, annotations ...string) (best T, ok bool) {
	for o := range a.View.List(resource, "") {
		obj, is := o.Value.(T)
		if !is || !marked(obj, annotations) {
			continue
		}
		if !ok || obj.GetCreationTimestamp().After(best.GetCreationTimestamp().Time) {
			best = obj
			ok = true
		}
	}
	return best, ok
}

func marked(obj fsm.Value, annotations []string) bool {
	for _, key := range annotations {
		if obj.GetAnnotations()[key] == "true" {
			return true
		}
	}
	return false
}
