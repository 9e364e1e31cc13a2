package deploy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
)

// A release cannot hold the Secrets of manifests, because the role view reads it. A deploy therefore copies a Secret before it changes
// it. The copy is a Secret in the same namespace, and lasts until the values have been restored or a deploy has succeeded.

// copyOfAnnotation names the Secret whose last good values a copy has.
const copyOfAnnotation = "holt.dev/last-good-values-of"

func isGoodCopy(u object) bool {
	return is(u, secretKind) && u.GetAnnotations()[copyOfAnnotation] != ""
}

func originalOf(goodCopy object) key {
	return key{secretKind, goodCopy.GetNamespace(), goodCopy.GetAnnotations()[copyOfAnnotation]}
}

func (s state) goodCopies(c *record) []object {
	return slices.DeleteFunc(s.members(c), func(u object) bool { return !isGoodCopy(u) })
}

// missingCopies returns a copy of each Secret that the plan changes, unless an unfinished deploy has made one already.
func (p *planner) missingCopies() (copies []object) {
	if p.isCompose || p.isRollback || len(p.project.history.Releases) == 0 {
		return nil
	}
	for _, s := range p.steps() {
		if !is(s.object, secretKind) || s.action != changes {
			continue
		}
		sum := sha256.Sum256([]byte(s.live.GetName())) // the two names together may be too long
		u := newObject(secretKind, s.live.GetNamespace(), fmt.Sprintf("%s.%x", p.project.record.name, sum[:8]))
		u.SetLabels(map[string]string{partOfLabel: p.project.record.id()})
		u.SetAnnotations(map[string]string{copyOfAnnotation: s.live.GetName()})
		u.Object["data"] = s.live.DeepCopy().Object["data"]
		if p.live.get(u) == nil {
			copies = append(copies, u)
		}
	}
	return copies
}

// goodSecrets returns the project's Secrets that have a copy, with the values of that copy.
func (s state) goodSecrets(c *record) (secrets []object) {
	members := byKey(s.members(c))
	for _, goodCopy := range s.goodCopies(c) {
		original := members[originalOf(goodCopy)]
		if original == nil {
			continue
		}
		u := newObject(secretKind, original.GetNamespace(), original.GetName())
		u.SetLabels(original.GetLabels())
		u.SetAnnotations(original.GetAnnotations())
		u.Object["type"] = original.Object["type"]
		u.Object["data"] = goodCopy.DeepCopy().Object["data"]
		secrets = append(secrets, u)
	}
	return secrets
}

func (d *Deployed) saveGoodCopies(ctx context.Context, p *planner) error {
	return together(p.missingCopies(), func(_ int, u object) error {
		stored, err := d.cluster.Store(ctx, u)
		if err != nil {
			return fmt.Errorf("nothing was changed, because the values of the %s could not be saved for a rollback: %w", originalOf(u), err)
		}
		d.view.Add(stored)
		return nil
	})
}

// deleteGoodCopies must come before the history says that the project is good. A copy that outlived that would later restore old values.
func (d *Deployed) deleteGoodCopies(ctx context.Context, copies []object) error {
	return together(copies, func(_ int, u object) error {
		if err := d.cluster.Delete(ctx, u, metav1.DeletePropagationBackground); err != nil {
			return fmt.Errorf("cannot delete %s, which has the earlier values of the %s: %w", apply.Name(u), originalOf(u), err)
		}
		return nil
	})
}
