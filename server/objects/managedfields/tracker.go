package managedfields

import (
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// Tracker keeps the managedFields of the objects of all kinds.
type Tracker struct {
	mu       sync.Mutex
	managers map[part]*managedfields.FieldManager // created on first use
	updates  updateCache
}

// part is a kind, or one of its subresources.
type part struct {
	gvk         schema.GroupVersionKind
	subresource string
}

// New returns a Tracker. It costs nothing until it is used.
func New() *Tracker { return &Tracker{managers: map[part]*managedfields.FieldManager{}} }

// Update assigns the fields that differ between live and obj to the manager, and sets obj's managedFields. live is nil
// for a new object. subresource is empty for a write to the object itself. If the client sent no managedFields, the
// entries of live are the start; an empty list or entry resets them. On an error, obj keeps the entries of live.
func (t *Tracker) Update(k *kinds.Kind, subresource string, live, obj fsm.Value, manager string) {
	if custom, ok := live.(*kinds.CustomObject); ok {
		t.updateCustom(k, subresource, custom, obj.(*kinds.CustomObject), manager)
		return
	}
	t.update(k, subresource, live, obj, manager)
}

// update records the manager's changes in obj's managed fields. If that fails, obj keeps the previous managed fields, and
// the write goes on.
func (t *Tracker) update(k *kinds.Kind, subresource string, live, obj fsm.Value, manager string) {
	before := live
	if before == nil {
		before = k.New()
		before.GetObjectKind().SetGroupVersionKind(k.GVK)
	}
	// If there is no manager, track is never called, and the error is handled after the switch.
	m, err := t.manager(k, subresource)
	track := func() error {
		_, err := m.Update(before, obj, manager)
		return err
	}
	switch {
	case err != nil:
	case k.Custom != nil:
		err = guarded(track)
	default:
		err = guarded(func() error { return t.updates.update(part{k.GVK, subresource}, before, obj, manager, track) })
	}
	if err != nil {
		obj.SetManagedFields(before.GetManagedFields())
	}
}

// Apply merges the applied configuration into live, which is nil for a new object, and returns the result with its
// managedFields. Without force it fails with a Status of 409 when another manager owns a field to be changed. An error
// without a Status says that the configuration does not fit the type.
func (t *Tracker) Apply(k *kinds.Kind, subresource string, live fsm.Value, applied *unstructured.Unstructured, manager string, force bool) (fsm.Value, error) {
	if live == nil {
		live = k.New()
		live.GetObjectKind().SetGroupVersionKind(k.GVK)
	}
	m, err := t.manager(k, subresource)
	if err != nil {
		return nil, err
	}
	merged, err := guardedApply(m, live, applied, manager, force)
	if err != nil {
		return nil, err
	}
	obj, ok := merged.(fsm.Value)
	if !ok {
		return nil, fmt.Errorf("the merged object is of type %T", merged)
	}
	// A configuration without fields leaves an untracked object untracked. Otherwise its second apply would be a write.
	if entries := obj.GetManagedFields(); len(live.GetManagedFields()) == 0 && len(entries) == 1 && entries[0].Manager != manager {
		obj.SetManagedFields(nil)
	}
	return obj, nil
}

// guarded turns a panic into an error. The library panics on values whose JSON cannot be parsed, and a client can send such
// bytes in a protobuf body.
func guarded(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("cannot determine the managed fields: %v", p)
		}
	}()
	return f()
}

func guardedApply(m *managedfields.FieldManager, live, applied runtime.Object, manager string, force bool) (merged runtime.Object, err error) {
	err = guarded(func() error {
		merged, err = m.Apply(live, applied, manager, force)
		return err
	})
	return merged, err
}

// manager returns the field manager of a kind or of one of its subresources of the same type.
func (t *Tracker) manager(k *kinds.Kind, subresource string) (*managedfields.FieldManager, error) {
	if k.Custom != nil {
		return t.customManager(k, subresource)
	}
	newBody := func() runtime.Object { return k.New() }
	return t.managerOf(part{k.GVK, subresource}, newBody, unsettable(k, subresource))
}

func (t *Tracker) managerOf(p part, newBody func() runtime.Object, ignored fieldpath.Filter) (*managedfields.FieldManager, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.managers[p]; m != nil {
		return m, nil
	}
	all, err := builtinTypes()
	if err != nil {
		return nil, err
	}
	version := oneVersion{p.gvk, newBody}
	var ignore map[fieldpath.APIVersion]fieldpath.Filter
	if ignored != nil {
		ignore = map[fieldpath.APIVersion]fieldpath.Filter{fieldpath.APIVersion(p.gvk.GroupVersion().String()): ignored}
	}
	m, err := managedfields.NewDefaultFieldManager(all, version, version, version, p.gvk, p.gvk.GroupVersion(), p.subresource, ignore)
	if err != nil {
		return nil, fmt.Errorf("track the fields of %s: %w", p.gvk.Kind, err)
	}
	t.managers[p] = m
	return m, nil
}

// unsettable returns a filter for the fields that a request cannot set. A write to the object itself cannot set the status.
// A write to the status subresource cannot set the spec, and for most kinds it cannot set the metadata either.
func unsettable(k *kinds.Kind, subresource string) fieldpath.Filter {
	status, has := k.Subresources["status"]
	switch {
	case subresource == "status" && status.Meta != nil:
		return fieldpath.NewExcludeSetFilter(fieldpath.NewSet(fieldpath.MakePathOrDie("spec")))
	case subresource == "status":
		return fieldpath.NewIncludeMatcherFilter(fieldpath.MakePrefixMatcherOrDie("status"))
	case subresource == "" && has:
		return fieldpath.NewExcludeSetFilter(fieldpath.NewSet(fieldpath.MakePathOrDie("status")))
	}
	return nil
}
