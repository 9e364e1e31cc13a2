package changes

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
)

// batch records the events that lead to one view.
type batch struct {
	*recorder
	view fsm.View
	now  time.Time
	// late says that the events may be older than maxDelay.
	late bool
	// deletedNamespaces holds the namespaces that this batch deletes, by name and in order.
	deletedNamespaces map[string][]*fsm.Object
	// skipped holds the reason for each gap in this batch.
	skipped map[stream]string
}

func (b *batch) record(taken fsm.Batch) {
	b.budget.renew(b.now)
	all := taken.Events
	_, droppedNamespaces := taken.Dropped[fsm.Source{Resource: namespaces}]
	if droppedNamespaces || taken.Incomplete[namespaces] {
		all = nil // any event may belong to the predecessor of its namespace
	}
	if droppedNamespaces || len(taken.Incomplete) > 0 {
		b.skipped[stream{}] = b.reasonForLoss(taken)
		b.checkDue = b.now
	}
	b.deletedNamespaces = map[string][]*fsm.Object{}
	for _, e := range all {
		switch o := e.Object; {
		case e.Type != fsm.Deleted:
		case o.Resource == namespaces:
			b.deletedNamespaces[o.Name] = append(b.deletedNamespaces[o.Name], o)
		case o.Resource == pods:
			b.departed.add(o.Value.GetUID(), b.appOf(o))
		}
	}
	for source, revision := range taken.Dropped {
		for _, class := range []typeSet{writes, failures, routine} {
			b.skipped[b.streamAt(source.Namespace, revision, class)] = reasonStorm
		}
		b.checkDue = b.now
	}
	for _, e := range all {
		b.event(e)
	}
	b.serverHealth()
	if !b.checkDue.IsZero() && !b.now.Before(later(b.checkDue, b.checkAllowed)) {
		b.checkHealth()
	}
}

// reasonForLoss explains a gap that concerns all namespaces.
func (b *batch) reasonForLoss(taken fsm.Batch) string {
	switch {
	case b.late:
		return reasonAbsent
	case taken.Restored:
		return reasonReplaced
	case len(taken.Incomplete) > 0:
		return reasonBehind
	}
	return reasonStorm
}

func (b *batch) event(e fsm.Event) {
	o := e.Object
	workload := apps.ID(fsm.Key{Resource: o.Resource}) != ""
	if workload || o.Resource == nodes {
		b.checkDue = b.now
	}
	switch {
	case protected.Locked(o.Key):
	case o.Resource == events:
		b.reported(e)
	case o.Resource == pods:
		b.pod(e)
	case isRoutineWorkloadWrite(e):
	case o.Resource == nodes && e.Type == fsm.Modified:
		b.write(e)
		b.nodeHealth(o)
	default:
		b.write(e)
	}
}

// isRoutineWorkloadWrite reports whether the event concerns a workload that another one controls, such as a ReplicaSet of a
// Deployment or a Job of a CronJob, and no person has caused it.
func isRoutineWorkloadWrite(e fsm.Event) bool {
	o := e.Object
	if isPerson(e.User) || metav1.GetControllerOfNoCopy(o.Value) == nil {
		return false
	}
	return apps.ID(fsm.Key{Resource: o.Resource}) != "" && !apps.Is(o)
}

// namespaceUID returns "" for the empty namespace, which always exists.
func namespaceUID(v fsm.View, namespace string) (uid string, exists bool) {
	if o, ok := v.Get(fsm.Key{Resource: namespaces, Name: namespace}); ok {
		return string(o.Value.GetUID()), true
	}
	return "", namespace == ""
}

// streamOf returns the stream of the namespace that existed at the object's revision. A Namespace is in its own stream.
func (b *batch) streamOf(o *fsm.Object, class typeSet) stream {
	if o.Resource == namespaces {
		return stream{o.Name, string(o.Value.GetUID()), class}
	}
	return b.streamAt(o.Namespace, o.Revision, class)
}

// streamAt returns the stream of the namespace that had this name at a revision.
func (b *batch) streamAt(name string, revision uint64, class typeSet) stream {
	for _, namespace := range b.deletedNamespaces[name] {
		if namespace.Revision > revision {
			return b.streamOf(namespace, class)
		}
	}
	uid, _ := namespaceUID(b.view, name)
	return stream{name, uid, class}
}

func (b *batch) appOf(o *fsm.Object) string {
	if apps.ID(o.Key) == "" {
		return ""
	}
	return apps.ID(apps.Of(b.view, o))
}

// affords charges cost to the budget. If the budget is used up, it records a gap and returns false.
func (b *batch) affords(s stream, cost time.Duration) bool {
	ok := b.budget.take(s, cost)
	if !ok {
		b.skipped[s] = reasonStorm
	}
	return ok
}

// emit records a change of an object. r.Time is the time that the object states for the change, or zero.
func (b *batch) emit(o *fsm.Object, r record) {
	if s := b.streamOf(o, classOf(r.Type)); b.affords(s, recordCost) {
		b.identify(&r, o)
		b.add(s, &r)
	}
}

func (b *batch) identify(r *record, o *fsm.Object) {
	r.revision = o.Revision
	r.Resource = kinds.PublicName(o.Resource)
	r.Namespace = o.Namespace
	r.Name = o.Name
	r.App = b.appOf(o)
	r.Kind = strings.ToLower(o.Value.GetObjectKind().GroupVersionKind().Kind)
	switch v := o.Value.(type) {
	case *corev1.Pod:
		r.Node = v.Spec.NodeName
	case *corev1.Node:
		r.Node = v.Name
	}
}

// add timestamps a record with the current time and adds it to the journal. In a late batch the record keeps its object's
// own time if that is plausible. Otherwise the record is dropped and leaves a gap, except that a change of health is
// recorded at the end of the gap.
func (b *batch) add(s stream, r *record) {
	if !b.late {
		r.Time = time.Now()
	} else if r.Time.Before(b.seen.Add(-maxDelay)) || r.Time.After(b.now) {
		b.skipped[stream{}] = reasonAbsent
		r.Time = b.now
		if r.Type != holtapi.ChangeUnhealthy && r.Type != holtapi.ChangeHealthy {
			return
		}
	}
	b.journal.add(s, r)
	b.journal.faults.note(s, r)
}
