package deploy

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// This file decides which copy of a ConfigMap or Secret each old version reads. See package podconfig.

// makeCopies stores the copies that the plan needs, and notes them in the history and in what the steps apply.
func (p *planner) makeCopies(store func(object) (object, error)) error {
	h := p.project.history
	if p.isCompose || p.isRollback || len(h.Releases) == 0 {
		return nil
	}
	old := h.running().objects() // it has no pods while it sleeps
	for _, u := range p.live.members(p.project.record) {
		old = append(old, u)
		for _, pod := range p.live.podsOf(u) {
			old = append(old, p.live.objects[key{podKind, pod.Namespace, pod.Name}])
		}
	}
	for _, s := range p.steps() {
		if s.action != changes || !h.mayCopy(s.live) {
			continue
		}
		if err := p.copyValues(s, old, store); err != nil {
			return fmt.Errorf("nothing was changed, because the values of %s could not be copied for the old version: %w", apply.Name(s.live), err)
		}
	}
	return nil
}

// copyValues lets the old workloads keep the values that they get now.
func (p *planner) copyValues(s *step, old []object, store func(object) (object, error)) error {
	h := p.project.history
	newVersions := versionsUsing(s.live, p.objects())
	uncovered := versionsUsing(s.live, old).Difference(newVersions)
	var notes []podconfig.Earlier
	for _, earlier := range podconfig.Decode(s.live.GetAnnotations()) {
		if copied := p.live.copyOf(s.live, copyReference{earlier.Copy, earlier.CopyUID}); copied != nil {
			uncovered.Delete(earlier.Versions...)
			notes = append(notes, s.earlierValues(copied, sets.New(earlier.Versions...).Difference(newVersions)))
		}
	}
	isFirst := is(s.live, secretKind) && p.project.goodCopyOf(s.live, p.live) == nil
	if isFirst || len(uncovered) > 0 && len(s.changedKeys(s.live)) > 0 {
		copied, err := store(p.project.newCopy(s.live))
		if err != nil {
			return err
		}
		notes = append(notes, s.earlierValues(copied, uncovered))
		if isFirst {
			h.setGoodSecret(s.live.GetName(), copyReference{copied.GetName(), copied.GetUID()})
		}
	}
	notes = slices.DeleteFunc(notes, func(e podconfig.Earlier) bool { return len(e.Versions) == 0 || len(e.Keys) == 0 })
	if len(notes) > 0 {
		// The step's object stays as it is, so the note is in no release, and a rollback removes it together with the new values.
		s.applies = s.applies.DeepCopy()
		s.applies.SetAnnotations(labels.Merge(s.applies.GetAnnotations(), labels.Set{podconfig.EarlierAnnotation: podconfig.Encode(notes)}))
	}
	return nil
}

func (s *step) earlierValues(copied object, versions sets.Set[string]) podconfig.Earlier {
	return podconfig.Earlier{Versions: sets.List(versions), Copy: copied.GetName(), CopyUID: copied.GetUID(), Keys: s.changedKeys(copied)}
}

// changedKeys returns the keys that a step adds, changes or removes, compared with an earlier state of its object.
func (s *step) changedKeys(earlier object) (keys []string) {
	before := dataOf(earlier)
	after := dataOf(s.object)
	for _, name := range sets.List(sets.KeySet(before).Union(sets.KeySet(after))) {
		oldValue, existed := before[name]
		newValue, isInFiles := after[name]
		isSame := existed && isInFiles && bytes.Equal(oldValue, newValue)
		if !isSame && (isInFiles || !isKeyOfOthers(s.live, name)) {
			keys = append(keys, name)
		}
	}
	return keys
}

// versionsUsing returns the values of podconfig.VersionAnnotation in the workloads that use a ConfigMap or Secret.
func versionsUsing(source object, workloads []object) sets.Set[string] {
	versions := sets.New[string]()
	for _, u := range workloads {
		if !followsConfiguration(u) || uses([]object{u})[keyOf(source)] == "" {
			continue
		}
		if is(u, podKind) {
			versions.Insert(u.GetAnnotations()[podconfig.VersionAnnotation])
		} else {
			versions.Insert(templateOf(u).Annotations[podconfig.VersionAnnotation])
		}
	}
	return versions.Delete("")
}

// stopWithholding gives all pods the present values of the copies' originals.
func (d *Deployed) stopWithholding(ctx context.Context, copies []object) error {
	live := d.state()
	return together(copies, func(_ int, u object) error {
		original := live.objects[originalOf(u)]
		if original == nil || original.GetAnnotations()[podconfig.EarlierAnnotation] == "" {
			return nil
		}
		_, err := d.cluster.Merge(ctx, original, stateManager, annotationPatch(map[string]any{podconfig.EarlierAnnotation: nil}))
		if apierrors.IsNotFound(err) { // it has just been pruned
			return nil
		}
		return err
	})
}
