package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
)

// A release cannot hold the Secrets of manifests, because the role view reads it. A deploy therefore copies a Secret before it changes
// it. The copy is a Secret too, and lasts until the values have been restored or a release is saved.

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

// mayRestoreSecret reports whether a rollback may write a live Secret's values, and whether the API would let it.
func (h *history) mayRestoreSecret(live object) bool {
	return is(live, secretKind) && h.isInReach(live) && !field[bool](live, "immutable")
}

// newCopy returns a copy of a live Secret.
func (p project) newCopy(secret object) object {
	sum := sha256.Sum256([]byte(secret.GetName())) // the two names together may be too long
	u := newObject(secretKind, secret.GetNamespace(), fmt.Sprintf("%s.%x", p.record.name, sum[:8]))
	u.SetLabels(map[string]string{partOfLabel: p.record.id()})
	u.SetAnnotations(map[string]string{copyOfAnnotation: secret.GetName()})
	u.Object["data"] = maps.Clone(field[map[string]any](secret, "data"))
	return u
}

// copyOf returns the copy with the last good values of a live Secret, or nil.
func (p project) copyOf(secret object, live state) object {
	if !p.history.mayRestoreSecret(secret) || !slices.Contains(p.history.CopiedSecrets, secret.GetName()) {
		return nil
	}
	return live.get(p.newCopy(secret))
}

// missingCopies returns a copy of each Secret that the plan changes, unless an unfinished deploy has made one already.
func (p *planner) missingCopies() (copies []object) {
	h := p.project.history
	if p.isCompose || p.isRollback || len(h.Releases) == 0 {
		return nil
	}
	for _, s := range p.steps() {
		if s.action == changes && h.mayRestoreSecret(s.live) && p.project.copyOf(s.live, p.live) == nil {
			copies = append(copies, p.project.newCopy(s.live))
		}
	}
	return copies
}

// goodSecrets returns the project's Secrets that have a copy, with the values of that copy. The keys that others maintain are left out.
func (p project) goodSecrets(live state) (secrets []object) {
	for _, secret := range live.members(p.record) {
		goodCopy := p.copyOf(secret, live)
		if goodCopy == nil {
			continue
		}
		data := maps.Clone(field[map[string]any](goodCopy, "data"))
		maps.DeleteFunc(data, func(name string, _ any) bool { return isKeyOfOthers(secret, name) })
		u := newObject(secretKind, secret.GetNamespace(), secret.GetName())
		u.SetLabels(secret.GetLabels())
		u.SetAnnotations(secret.GetAnnotations())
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

// saveGoodCopies must come before the history names the copies, or an interruption could validate one that is left from earlier.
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

func (d *Deployed) deleteGoodCopies(ctx context.Context, copies []object) error {
	return together(copies, func(_ int, u object) error {
		if err := d.cluster.Delete(ctx, u, metav1.DeletePropagationBackground); err != nil {
			return fmt.Errorf("cannot delete %s, which has the earlier values of the %s: %w", apply.Name(u), originalOf(u), err)
		}
		return nil
	})
}
