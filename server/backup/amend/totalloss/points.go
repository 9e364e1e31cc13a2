package totalloss

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/savednamespace"
)

// Origin says where the objects of a namespace come from.
type Origin int

const (
	// FromPoint namespaces get the objects of a recovery point.
	FromPoint Origin = iota
	// FromState namespaces have no usable point, and stay as the state has them.
	FromState
	// Deleted namespaces have a point, but were deleted before the state was saved. They do not come back.
	Deleted
	// LeftOut namespaces are newer than the state, and have no usable point.
	LeftOut
)

// Namespace is the choice for one namespace.
type Namespace struct {
	Name   string
	Origin Origin
	// Point is set unless the origin is FromState.
	Point catalog.Point
}

// ChoosePoints returns the origin of each namespace that the state or a point has, in alphabetical order. view is the state as it
// was saved.
//
// It leaves out the cluster's own namespaces, which always come from the state. They hold keys, revocations and settings, which
// must be as new as possible, and must match the cluster-wide objects.
func ChoosePoints(view fsm.View, sources Sources) []Namespace {
	choices := map[string]Namespace{}
	for o := range view.List(namespaces, "") {
		choices[o.Name] = Namespace{Name: o.Name, Origin: FromState}
	}
	rewinds := savednamespace.RewindsOf(view)
	newestFirst := slices.SortedFunc(maps.Values(sources.Catalog.Points), catalog.NewestPointFirst)
	for _, point := range newestFirst {
		if choices[point.Namespace].Point.ID != "" || !sources.canUse(point, rewinds) {
			continue
		}
		choice := Namespace{Name: point.Namespace, Origin: FromPoint, Point: point}
		stored, exists := view.Get(fsm.Key{Resource: namespaces, Name: point.Namespace})
		isSame := exists && stored.Value.GetUID() == point.NamespaceUID
		switch {
		case point.Taken.After(sources.Saved):
		case exists && !isSame:
			continue // the point belongs to an earlier namespace with the same name
		case !exists || stored.Value.GetDeletionTimestamp() != nil:
			choice.Origin = Deleted
		}
		choices[point.Namespace] = choice
	}
	for _, point := range newestFirst {
		if _, isChosen := choices[point.Namespace]; !isChosen && point.Taken.After(sources.Saved) && sources.inTime(point.Taken) {
			choices[point.Namespace] = Namespace{Name: point.Namespace, Origin: LeftOut, Point: point}
		}
	}
	delete(choices, metav1.NamespaceSystem)
	delete(choices, metav1.NamespacePublic)
	delete(choices, corev1.NamespaceNodeLease)
	var sorted []Namespace
	for _, name := range slices.Sorted(maps.Keys(choices)) {
		sorted = append(sorted, choices[name])
	}
	return sorted
}

// canUse reports whether a point is complete, leads to the state, and is in time. That includes its volumes, which would otherwise get
// backups from before its objects.
func (s Sources) canUse(point catalog.Point, rewinds []savednamespace.Rewind) bool {
	isLate := !s.At.IsZero() && s.Catalog.EndsAfter(point, s.At)
	return s.Catalog.IsComplete(point) && !isLate && !holtapi.WasUndone(s.Catalog.UndoneAt(point, rewinds), s.At)
}

func (s Sources) inTime(taken time.Time) bool { return s.At.IsZero() || !taken.After(s.At) }
