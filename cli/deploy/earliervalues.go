package deploy

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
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
	if p.isCompose || p.isRollback {
		return nil
	}
	oldVersions := versionsBySource(p.oldWorkloads())
	newVersions := versionsBySource(p.objects())
	for _, s := range p.steps() {
		if s.action != changes || !h.mayCopy(s.live) {
			continue
		}
		if err := p.copyValues(s, oldVersions[keyOf(s.live)], newVersions[keyOf(s.live)], store); err != nil {
			return fmt.Errorf("nothing was changed, because the values of %s could not be copied for the old version: %w", apply.Name(s.live), err)
		}
	}
	return nil
}

// oldWorkloads returns the workloads that the plan may replace, with their ReplicaSets or pods, and their last good versions.
func (p *planner) oldWorkloads() []object {
	workloads := p.live.members(p.project.record)
	for _, s := range p.steps() {
		if s.live != nil { // it may not be a member yet
			workloads = append(workloads, s.live)
		}
	}
	old := p.project.history.running().objects()
	for _, u := range byKey(workloads) {
		old = append(old, u)
		old = append(old, p.live.children[u.GetUID()]...)
	}
	return old
}

// copyValues lets the old versions keep the values that they get now.
func (p *planner) copyValues(s *step, oldVersions, newVersions sets.Set[string], store func(object) (object, error)) error {
	h := p.project.history
	uncovered := oldVersions.Difference(newVersions)
	var notes []podconfig.Earlier
	for _, earlier := range podconfig.Decode(s.live.GetAnnotations()) {
		if copied := p.live.copyOf(s.live, copyReference{earlier.Copy, earlier.CopyUID}); copied != nil {
			uncovered.Delete(earlier.Versions...)
			notes = append(notes, s.earlierValues(copied, sets.New(earlier.Versions...).Difference(newVersions)))
		}
	}
	isInRelease := slices.ContainsFunc(h.running().objects(), func(u object) bool { return keyOf(u) == keyOf(s.live) })
	isFirst := !isInRelease && p.project.goodCopyOf(s.live, p.live) == nil
	if isFirst || len(uncovered) > 0 && len(s.changedKeys(s.live)) > 0 {
		copied, err := store(p.project.newCopy(s.live))
		if err != nil {
			return err
		}
		notes = append(notes, s.earlierValues(copied, uncovered))
		if isFirst {
			h.setGoodCopy(s.live, copyReference{copied.GetName(), copied.GetUID()})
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

// versionsBySource returns, for each ConfigMap and Secret, the versions of the workloads that use it.
func versionsBySource(objects []object) map[key]sets.Set[string] {
	all := map[key]sets.Set[string]{}
	for _, u := range objects {
		if !followsConfiguration(u) {
			continue
		}
		version := sets.New(versionOf(u)).Delete("")
		for source := range uses([]object{u}) {
			all[source] = all[source].Union(version)
		}
	}
	return all
}

// versionOf returns the podconfig version of a workload's pods.
func versionOf(u object) string {
	if is(u, apply.Pod) {
		return podconfig.VersionOf(&typed[corev1.Pod](u.Object).ObjectMeta)
	}
	return podconfig.VersionOf(&templateOf(u).ObjectMeta)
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
