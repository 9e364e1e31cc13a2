package controllers

import (
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// Controller is one control loop.
type Controller struct {
	// Name identifies the controller in logs, and is the source of its Events.
	Name string
	// Watches maps each watched resource to a function that returns the keys to plan when an object changes. The function
	// is called with both the old and the new version of the object, and with a view that is at least as new as the
	// change.
	Watches map[string]func(fsm.View, *fsm.Object) []fsm.Key
	// Begin, if set, is called before each sweep. A sweep passes every object to Watches again, so the controller should
	// discard what it remembers from earlier events.
	Begin func()
	// Plan decides what to change for one key. It must be pure: it reads the time only from now, and uses no randomness.
	Plan func(v fsm.View, key fsm.Key, now time.Time) Plan
	// Wake, if set, returns a channel that is closed when all keys must be planned again because something outside the
	// store has changed, such as gossip.
	Wake func() <-chan struct{}
	// Inbox, if set, does the same for single keys.
	Inbox *Inbox
	// Meter records the loop's metrics. It may be nil.
	Meter Meter
}

// Self makes the changed object's own key dirty.
func Self(_ fsm.View, o *fsm.Object) []fsm.Key { return []fsm.Key{o.Key} }

// AllOnChange makes all objects of a resource dirty when the object with this key changes.
func AllOnChange(key fsm.Key, resource string) func(fsm.View, *fsm.Object) []fsm.Key {
	return func(v fsm.View, changed *fsm.Object) (all []fsm.Key) {
		if changed.Key == key {
			for o := range v.List(resource, "") {
				all = append(all, o.Key)
			}
		}
		return all
	}
}

// ControllerOf makes the object's controlling owner dirty if it is of the given kind.
func ControllerOf(kind, resource string) func(fsm.View, *fsm.Object) []fsm.Key {
	return func(_ fsm.View, o *fsm.Object) []fsm.Key {
		for _, ref := range o.Value.GetOwnerReferences() {
			if ref.Controller != nil && *ref.Controller && ref.Kind == kind {
				return []fsm.Key{{Resource: resource, Namespace: o.Namespace, Name: ref.Name}}
			}
		}
		return nil
	}
}

// Plan is what a controller wants changed. The zero Plan changes nothing.
type Plan struct {
	Changes []Change
	// Again, if set, is the time at which to plan the key again even if nothing has changed.
	Again time.Time
	// Rest is the minimum delay before the key's next plan, so that one plan handles all the changes made in that time.
	// See RestAfter.
	Rest time.Duration
	// Next are other keys that must be planned because of this plan.
	Next []fsm.Key
	// Refused, if set, returns a follow-up plan when an object that this plan creates is rejected, for example by a
	// quota. It receives a view that includes this plan's writes, and the first rejection. It must be pure too.
	Refused func(v fsm.View, err error) Plan
}

// RestAfter returns the Rest for a plan that has read the given number of pods. Every change to one of those pods
// triggers another such plan, so without a delay the cost of a rollout would grow with the square of its size.
func RestAfter(pods int) time.Duration { return min(time.Duration(pods)*20*time.Microsecond, MaxRest) }

// MaxRest bounds the Rest of a plan.
const MaxRest = time.Second

// Change is one write.
type Change struct {
	Verb Verb
	// Object is the new object or, for Delete, the current one. The controller owns it.
	Object fsm.Value
	// Resource is the object's key in the store, for example "pods".
	Resource string
	// Force deletes without a grace period. Finalizers still apply.
	Force bool
	// IfDone, for Record, records the Event only if the preceding change succeeded.
	IfDone bool
	// Event, for Record, describes what happened to Object.
	Event Event
}

// Verb is what a Change does.
type Verb int

// The verbs of changes.
const (
	// Create stores a new object, and sets its UID and creation time.
	Create Verb = iota
	// Update replaces the metadata and spec if the object's resource version has not changed.
	Update
	// UpdateStatus replaces the status if the object's resource version has not changed.
	UpdateStatus
	// Bind sets a pod's node, from Object's spec.nodeName.
	Bind
	// Delete starts deleting the object, and removes it if there is nothing to wait for.
	Delete
	// Finalize replaces the finalizers in a namespace's spec.
	Finalize
	// Record records an Event about Object. It never fails, because a lost Event is not worth another plan.
	Record
	// Rewrite stores the same object in another version if its resource version has not changed. It skips admission.
	Rewrite
)

// Event is the content of a Kubernetes Event about an object.
type Event struct {
	Type, Reason, Message string
	// Problem, if set, tells holt why what kind of problem the Event reports.
	Problem problem.Reason
}

// Create plans to create obj.
func (p *Plan) Create(resource string, obj fsm.Value) { p.add(Create, resource, obj) }

// Update plans to update the metadata and spec of obj.
func (p *Plan) Update(resource string, obj fsm.Value) { p.add(Update, resource, obj) }

// UpdateStatus plans to update the status of obj.
func (p *Plan) UpdateStatus(resource string, obj fsm.Value) { p.add(UpdateStatus, resource, obj) }

// Bind plans to bind a pod to the node in its spec.
func (p *Plan) Bind(pod fsm.Value) { p.add(Bind, "pods", pod) }

// Delete plans to delete obj.
func (p *Plan) Delete(resource string, obj fsm.Value) { p.add(Delete, resource, obj) }

// ForceDelete plans to delete obj without a grace period.
func (p *Plan) ForceDelete(resource string, obj fsm.Value) {
	p.Changes = append(p.Changes, Change{Verb: Delete, Resource: resource, Object: obj, Force: true})
}

// Finalize plans to update the finalizers in a namespace's spec.
func (p *Plan) Finalize(namespace fsm.Value) { p.add(Finalize, "namespaces", namespace) }

// Report plans an Event about obj that is only recorded if the preceding change succeeds.
func (p *Plan) Report(resource string, obj fsm.Value, eventType, reason, message string) {
	p.Record(resource, obj, eventType, reason, message)
	p.Changes[len(p.Changes)-1].IfDone = true
}

// Record plans an Event about obj.
func (p *Plan) Record(resource string, obj fsm.Value, eventType, reason, message string) {
	p.Changes = append(p.Changes, Change{Verb: Record, Resource: resource, Object: obj,
		Event: Event{Type: eventType, Reason: reason, Message: message}})
}

// At schedules another plan at t, unless an earlier one is already scheduled.
func (p *Plan) At(t time.Time) {
	if p.Again.IsZero() || t.Before(p.Again) {
		p.Again = t
	}
}

// again is when the key must be planned again at the earliest: a time that has passed already is no reason to plan
// without a pause.
func (p *Plan) again(now time.Time) time.Time {
	if soon := now.Add(minAgainDelay); !p.Again.IsZero() && p.Again.Before(soon) && !p.Again.After(now) {
		return soon
	}
	return p.Again
}

// writes returns the number of changes other than Events, which never fail.
func (p *Plan) writes() int {
	n := 0
	for i := range p.Changes {
		if p.Changes[i].Verb != Record {
			n++
		}
	}
	return n
}

func (p *Plan) add(v Verb, resource string, obj fsm.Value) {
	p.Changes = append(p.Changes, Change{Verb: v, Resource: resource, Object: obj})
}
