package storage

import (
	"context"
	"iter"
	"slices"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/kinds"
)

// Scope is what a list or watch covers: the objects of one kind, in one namespace unless that is empty.
type Scope struct {
	Kind      *kinds.Kind
	Namespace string
	// Omit, unless nil, selects objects that the caller does not get. They never appear in a page, count, event or token.
	Omit func(fsm.Key) bool
}

func (sc Scope) omits(k fsm.Key) bool { return sc.Omit != nil && sc.Omit(k) }

const (
	fieldName      = "metadata.name"
	fieldNamespace = "metadata.namespace"
)

// fieldIndexes names the indexes that hold each object under the values of a field.
var fieldIndexes = map[string]string{"spec.nodeName": kinds.ByNode, copies.NodeField: kinds.ByCopy, localvolume.NodeField: kinds.ByLocalNode}

// selector matches the objects of a scope against the label and field selectors of a list or watch.
type selector struct {
	Scope
	resource string
	labels   labels.Selector // nil matches everything
	// cheap holds the requirements on fields that can be read directly. others need the kind's full set of fields.
	cheap  []requirement
	others fields.Requirements
	// err is the first failed conversion. It fails the list or watch.
	err error
}

// requirement is a field requirement with a function that tests the field directly.
type requirement struct {
	fields.Requirement
	has func(v fsm.Value, value string) bool
}

// selector joins the scope with the options' selectors. A field that the kind does not support is an error, because
// ignoring it would select too much.
func (sc Scope) selector(o ListOptions) (*selector, error) {
	s := &selector{Scope: sc, resource: sc.Kind.StoredAs()}
	if o.LabelSelector != nil && !o.LabelSelector.Empty() {
		s.labels = o.LabelSelector
	}
	if o.FieldSelector == nil {
		return s, nil
	}
	for _, r := range o.FieldSelector.Requirements() {
		has := sc.tester(r.Field)
		switch {
		case has != nil:
			s.cheap = append(s.cheap, requirement{r, has})
		case sc.supportsField(r.Field):
			s.others = append(s.others, r)
		default:
			return nil, errBadOptions("field label not supported: %s", r.Field)
		}
	}
	return s, nil
}

// tester returns a function that tests one field for a value, or nil. A field in a list has the values of all items.
func (sc Scope) tester(field string) func(fsm.Value, string) bool {
	index := sc.Kind.Indexes[fieldIndexes[field]]
	switch {
	case field == fieldName:
		return func(v fsm.Value, name string) bool { return v.GetName() == name }
	case field == fieldNamespace && sc.Kind.Namespaced:
		return func(v fsm.Value, namespace string) bool { return v.GetNamespace() == namespace }
	case index != nil:
		return func(v fsm.Value, value string) bool { return slices.Contains(index(v), value) }
	}
	return nil
}

func (sc Scope) supportsField(field string) bool {
	return sc.Kind.Fields != nil && sc.Kind.Fields(sc.Kind.New()).Has(field)
}

// matchesAll reports whether the selectors match everything.
func (s *selector) matchesAll() bool {
	return s.labels == nil && len(s.cheap) == 0 && len(s.others) == 0
}

// matches reports whether the selectors match v. It builds the full set of fields last, because that is the only expensive
// step. If v cannot be converted, matches records the error in s.err and returns false, so callers must check s.err
// afterward.
func (s *selector) matches(ctx context.Context, v fsm.Value) bool {
	for _, r := range s.cheap {
		if !meets(r.Requirement, r.has(v, r.Value)) {
			return false
		}
	}
	if s.labels != nil && !s.labels.Matches(labels.Set(v.GetLabels())) {
		return false
	}
	if len(s.others) == 0 {
		return true
	}
	if s.err == nil {
		v, s.err = s.Kind.Convert(ctx, v)
	}
	if s.err != nil {
		return false
	}
	set := s.Kind.Fields(v)
	return !slices.ContainsFunc(s.others, func(r fields.Requirement) bool { return !meets(r, set.Get(r.Field) == r.Value) })
}

func meets(r fields.Requirement, equal bool) bool {
	return equal == (r.Operator != selection.NotEquals)
}

// requiredValue returns the value that the selectors require a field to have.
func (s *selector) requiredValue(field string) (value string, ok bool) {
	for _, r := range s.cheap {
		if r.Field == field && r.Operator != selection.NotEquals {
			return r.Value, true
		}
	}
	return "", false
}

// index returns an index in which all selected objects have one value.
func (s *selector) index() (index, value string, ok bool) {
	for field, index := range fieldIndexes {
		if value, ok := s.requiredValue(field); ok && s.Kind.Indexes[index] != nil {
			return index, value, true
		}
	}
	return "", "", false
}

// snapshot is the state that a list reads: fsm.View or fsm.Past.
type snapshot interface {
	Revision() uint64
	Get(key fsm.Key) (*fsm.Object, bool)
	ListFrom(resource, namespace string, from fsm.Key) iter.Seq[*fsm.Object]
}

// indexed is a snapshot with indexes: fsm.View.
type indexed interface {
	ByIndex(resource, index, value string) iter.Seq[*fsm.Object]
}

// selected yields the selected objects of a snapshot in order, starting at the key from. After a failed conversion it
// yields nothing more, and s.err has the error.
func (s *selector) selected(ctx context.Context, at snapshot, from fsm.Key) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		s.prefetch(ctx, at, from)
		for o := range s.candidates(at, from) {
			if !s.omits(o.Key) && s.matches(ctx, o.Value) && !yield(o) {
				return
			}
		}
	}
}

// candidates yields a superset of the selected objects. It uses a name or an index if it can, and otherwise scans.
func (s *selector) candidates(at snapshot, from fsm.Key) iter.Seq[*fsm.Object] {
	if name, ok := s.requiredValue(fieldName); ok && (s.Namespace != "" || !s.Kind.Namespaced) {
		return s.one(at, s.Kind.Key(s.Namespace, name), from)
	}
	if by, ok := at.(indexed); ok {
		if index, value, ok := s.index(); ok {
			return s.ordered(by.ByIndex(s.resource, index, value), from)
		}
	}
	return at.ListFrom(s.resource, s.Namespace, from)
}

func (s *selector) one(at snapshot, key, from fsm.Key) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		if o, ok := at.Get(key); ok && compare(key, from) >= 0 {
			yield(o)
		}
	}
}

// ordered yields what an index holds as ListFrom would. An index is in the order of its resource's objects.
func (s *selector) ordered(found iter.Seq[*fsm.Object], from fsm.Key) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		for o := range found {
			inNamespace := s.Namespace == "" || o.Namespace == s.Namespace
			if inNamespace && compare(o.Key, from) >= 0 && !yield(o) {
				return
			}
		}
	}
}
