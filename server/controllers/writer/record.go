package writer

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// record writes the Events among the changes. errs has the results of the other changes. Errors are ignored, because an
// Event is only a hint for people, and its namespace may be terminating.
func (w *Writer) record(ctx context.Context, source string, changes []controllers.Change, errs []error, now metav1.Time) {
	k := w.kinds.ByStore("events")
	if k == nil {
		return
	}
	v := w.view()
	events := map[fsm.Key]*corev1.Event{}
	var order []fsm.Key
	for i, ch := range changes {
		about := w.kinds.ByStore(ch.Resource)
		if ch.Verb != controllers.Record || about == nil {
			continue
		}
		if ch.IfDone && i > 0 && errs[i-1] != nil {
			continue // the change that this Event describes has failed
		}
		key := eventKey(k, source, ch)
		e := events[key]
		if e == nil {
			if stored, ok := v.Get(key); ok {
				e = stored.Value.DeepCopyObject().(*corev1.Event)
			} else {
				e = newEvent(key, about, source, ch, now)
			}
			events[key] = e
			order = append(order, key)
		}
		problem.Annotate(e, ch.Event.Problem)
		e.Count++
		e.LastTimestamp = now
	}
	var batch []step
	for _, key := range order {
		ch := controllers.Change{Verb: controllers.Update, Resource: key.Resource, Object: events[key]}
		if ch.Object.GetResourceVersion() == "" {
			ch.Verb = controllers.Create
		}
		if s, err := w.step(ctx, ch, now); err == nil {
			batch = append(batch, s)
		}
	}
	// An Event that is not stored is dropped, not retried.
	w.propose(ctx, batch)
}

func eventKey(k *kinds.Kind, source string, ch controllers.Change) fsm.Key {
	namespace := ch.Object.GetNamespace()
	if namespace == "" {
		namespace = metav1.NamespaceDefault
	}
	return k.Key(namespace, ch.Event.Name(source, ch.Object))
}

func newEvent(key fsm.Key, about *kinds.Kind, source string, ch controllers.Change, now metav1.Time) *corev1.Event {
	return &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Name: key.Name, Namespace: key.Namespace},
		InvolvedObject: corev1.ObjectReference{APIVersion: about.GVK.GroupVersion().String(), Kind: about.GVK.Kind,
			Namespace: ch.Object.GetNamespace(), Name: ch.Object.GetName(), UID: ch.Object.GetUID(),
			ResourceVersion: ch.Object.GetResourceVersion()},
		Type: ch.Event.Type, Reason: ch.Event.Reason, Message: ch.Event.Message,
		Source: corev1.EventSource{Component: source}, ReportingController: source, FirstTimestamp: now,
	}
}
