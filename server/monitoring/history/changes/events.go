package changes

import (
	"cmp"
	"fmt"
	"math/bits"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
)

// reported records an Event under the name of its object.
func (b *batch) reported(e fsm.Event) {
	event := e.Object.Value.(*corev1.Event)
	if e.Type == fsm.Deleted || e.Type == fsm.Modified && !isNews(e.Prev.Value.(*corev1.Event), event) {
		return
	}
	ref := &event.InvolvedObject
	key := fsm.Key{Namespace: event.Namespace, Name: ref.Name} // an Event cannot write into the history of another namespace
	if k := b.Kinds.ByGroupKind(ref.GroupVersionKind().GroupKind()); k != nil {
		key.Resource = k.StoredAs()
		if !k.Namespaced && ref.Namespace == "" {
			key.Namespace = ""
		}
	}
	if key.Resource == pods && event.Reason == podEvicted {
		b.evicting.add(ref.UID, key.Namespace)
	}
	s := b.streamOf(e.Object, routine)
	if protected.Locked(key) || !b.affords(s, recordCost) {
		return
	}
	r := eventRecord(event)
	r.revision = e.Object.Revision
	r.Resource = kinds.PublicName(key.Resource)
	r.Namespace = key.Namespace
	r.Name = key.Name
	if o, exists := b.view.Get(key); exists {
		r.App = b.appOf(o)
	} else if key.Resource == pods {
		r.App = b.appOfDeparted(ref.UID, key.Namespace)
	} else {
		r.App = apps.ID(key)
	}
	if key.Resource == nodes && key.Namespace == "" {
		r.Node = key.Name
	}
	b.add(s, &r)
}

func eventRecord(event *corev1.Event) (r record) {
	count, at := occurrence(event)
	r.Change = holtapi.Change{Type: holtapi.ChangeEvent, Time: at, Kind: strings.ToLower(event.InvolvedObject.Kind), Node: event.Source.Host,
		Author: cmp.Or(event.ReportingController, event.Source.Component), Summary: event.Reason}
	if count > 1 {
		r.Summary += fmt.Sprintf(" (%d times)", count)
	}
	r.Summary += ": " + strings.Join(strings.Fields(clip(event.Message, maxText)), " ")
	if len(r.Summary) > maxText {
		r.diff = encodeFields([]holtapi.ChangedField{{Path: "message", To: clip(event.Message, 4*maxText)}})
	}
	if event.Type == corev1.EventTypeWarning {
		r.Severity = holtapi.ChangeWarning
	}
	return r
}

func occurrence(e *corev1.Event) (count uint32, at time.Time) {
	if e.Series != nil {
		return uint32(max(0, e.Series.Count)), e.Series.LastObservedTime.Time
	}
	return uint32(max(0, e.Count)), cmp.Or(e.LastTimestamp.Time, e.EventTime.Time, e.CreationTimestamp.Time)
}

// isNews reports whether a repeated Event is worth recording: its message changed, its count reached the next power of two,
// or a new hour has begun.
func isNews(old, e *corev1.Event) bool {
	oldCount, oldTime := occurrence(old)
	count, at := occurrence(e)
	doubled := bits.Len32(oldCount) != bits.Len32(count)
	newHour := !oldTime.Truncate(time.Hour).Equal(at.Truncate(time.Hour))
	return old.Message != e.Message || doubled || newHour
}

// appOfDeparted returns the app of a pod that was deleted recently, provided that the pod was in this namespace.
func (b *batch) appOfDeparted(pod types.UID, namespace string) string {
	if app := b.departed.get(pod); strings.HasPrefix(app, namespace+"/") {
		return app
	}
	return ""
}
