package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// A deploy of manifests copies a ConfigMap or Secret before it changes it. The old pods get their values from the copy, and a rollback
// restores a Secret from it, because no release may hold one. The copy lasts until the original is restored or a release is saved.

func isGoodCopy(u object) bool {
	return is(u, configMapKind, secretKind) && u.GetAnnotations()[podconfig.CopyOfAnnotation] != ""
}

func originalOf(goodCopy object) key {
	return key{kindOf(goodCopy), goodCopy.GetNamespace(), goodCopy.GetAnnotations()[podconfig.CopyOfAnnotation]}
}

func (s state) goodCopies(c *record) []object {
	return slices.DeleteFunc(s.members(c), func(u object) bool { return !isGoodCopy(u) })
}

// mayCopy reports whether a live object has values that a rollback may write, and whether the API would let it.
func (h *history) mayCopy(live object) bool {
	return is(live, configMapKind, secretKind) && h.isInReach(live) && !field[bool](live, "immutable")
}

// newCopy returns a copy of a live object.
func (p project) newCopy(original object) object {
	sum := sha256.Sum256([]byte(original.GetName())) // the two names together may be too long
	u := newObject(kindOf(original), original.GetNamespace(), fmt.Sprintf("%s.%x", p.record.name, sum[:8]))
	u.SetLabels(map[string]string{partOfLabel: p.record.id()})
	u.SetAnnotations(map[string]string{podconfig.CopyOfAnnotation: original.GetName()})
	for _, name := range []string{"data", "binaryData"} {
		if values := field[map[string]any](original, name); values != nil {
			u.Object[name] = maps.Clone(values)
		}
	}
	return u
}

// copyOf returns the copy with the last good values of a live object, or nil.
func (p project) copyOf(original object, live state) object {
	if !p.history.mayCopy(original) || !slices.Contains(p.history.Copied, keyOf(original).String()) {
		return nil
	}
	return live.get(p.newCopy(original))
}

// copiedSteps returns the steps whose objects need a copy. A ConfigMap needs none unless a pod uses it.
func (p *planner) copiedSteps() []*step {
	h := p.project.history
	if p.isCompose || p.isRollback || len(h.Releases) == 0 {
		return nil
	}
	used := uses(h.running().objects())
	return slices.DeleteFunc(p.steps(), func(s *step) bool {
		isNeeded := is(s.object, secretKind) || used[keyOf(s.object)] != ""
		return s.action != changes || !isNeeded || !h.mayCopy(s.live)
	})
}

// makeCopies stores the copies that an unfinished deploy has not made already, and has each step note its copy in what it applies. The
// step's object stays as it is, so the note is in no release, and the rollback removes it together with the new values.
func (p *planner) makeCopies(store func(object) (object, error)) error {
	steps := p.copiedSteps()
	newVersions := p.podVersions()
	err := together(steps, func(_ int, s *step) (err error) {
		goodCopy := p.project.copyOf(s.live, p.live)
		if goodCopy == nil {
			if goodCopy, err = store(p.project.newCopy(s.live)); err != nil {
				return fmt.Errorf("nothing was changed, because the last good values of %s could not be copied: %w", apply.Name(s.live), err)
			}
		}
		change := podconfig.Change{Copy: goodCopy.GetName(), CopyUID: goodCopy.GetUID(), NewVersions: newVersions}
		s.applies = s.applies.DeepCopy()
		s.applies.SetAnnotations(labels.Merge(s.applies.GetAnnotations(), labels.Set{podconfig.ChangeAnnotation: change.Encode()}))
		return nil
	})
	if err != nil {
		return err
	}
	copied := sets.New(p.project.history.Copied...)
	for _, s := range steps {
		copied.Insert(keyOf(s.live).String())
	}
	p.project.history.Copied = sets.List(copied)
	return nil
}

// podVersions returns the values of podconfig.VersionAnnotation that the version's pods have.
func (v *version) podVersions() []string {
	versions := sets.New[string]()
	for _, u := range v.objects() {
		if is(u, podKind) {
			versions.Insert(u.GetAnnotations()[podconfig.VersionAnnotation])
		} else if followsConfiguration(u) {
			versions.Insert(templateOf(u).Annotations[podconfig.VersionAnnotation])
		}
	}
	return sets.List(versions.Delete(""))
}

// goodSecrets returns the project's Secrets that have a copy, with the values of that copy. The keys that others maintain are left out.
func (p project) goodSecrets(live state) (secrets []object) {
	for _, secret := range live.members(p.record) {
		goodCopy := p.copyOf(secret, live)
		if goodCopy == nil || !is(secret, secretKind) {
			continue
		}
		data := maps.Clone(field[map[string]any](goodCopy, "data"))
		maps.DeleteFunc(data, func(name string, _ any) bool { return isKeyOfOthers(secret, name) })
		u := newObject(secretKind, secret.GetNamespace(), secret.GetName())
		u.SetLabels(secret.GetLabels())
		annotations := secret.GetAnnotations()
		delete(annotations, podconfig.ChangeAnnotation)
		if len(annotations) > 0 {
			u.SetAnnotations(annotations)
		}
		u.Object["type"] = secret.Object["type"]
		u.Object["data"] = data
		secrets = append(secrets, u)
	}
	return secrets
}

// isKeyOfOthers reports whether a key of a live Secret has a field manager, and holt deploy is not among those.
func isKeyOfOthers(secret object, name string) bool {
	var owners []string
	for _, entry := range secret.GetManagedFields() {
		var fields struct {
			Data map[string]struct{} `json:"f:data"`
		}
		if entry.FieldsV1 == nil || json.Unmarshal(entry.FieldsV1.GetRawBytes(), &fields) != nil {
			continue
		}
		if _, isOwner := fields.Data["f:"+name]; isOwner {
			owners = append(owners, entry.Manager)
		}
	}
	return len(owners) > 0 && !slices.Contains(owners, manager)
}

// stopWithholding gives all pods the present values of the copies' originals.
func (d *Deployed) stopWithholding(ctx context.Context, copies []object) error {
	live := d.state()
	return together(copies, func(_ int, u object) error {
		original := live.objects[originalOf(u)]
		if original == nil || original.GetAnnotations()[podconfig.ChangeAnnotation] == "" {
			return nil
		}
		_, err := d.cluster.Merge(ctx, original, stateManager, annotationPatch(map[string]any{podconfig.ChangeAnnotation: nil}))
		if apierrors.IsNotFound(err) { // it has just been pruned
			return nil
		}
		return err
	})
}

func (d *Deployed) deleteGoodCopies(ctx context.Context, copies []object) error {
	if err := d.stopWithholding(ctx, copies); err != nil {
		return err
	}
	return together(copies, func(_ int, u object) error {
		if err := d.cluster.Delete(ctx, u, metav1.DeletePropagationBackground); err != nil {
			return fmt.Errorf("cannot delete %s, which has the earlier values of the %s: %w", apply.Name(u), originalOf(u), err)
		}
		return nil
	})
}
