package deploy

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// A deploy of manifests copies a ConfigMap or Secret before it changes it. The old pods get their values from the copies, and a rollback
// restores a Secret from its first one, because no release may hold it. They last until the original is restored or a release is saved.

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

// newCopy returns a copy of a live object. Its name is random, so that nobody can have created it before.
func (p project) newCopy(original object) object {
	u := newObject(kindOf(original), original.GetNamespace(), p.record.name+"."+strings.ToLower(rand.Text()))
	u.SetLabels(map[string]string{partOfLabel: p.record.id()})
	u.SetAnnotations(map[string]string{podconfig.CopyOfAnnotation: original.GetName()})
	for _, name := range []string{"data", "binaryData"} {
		if values := field[map[string]any](original, name); values != nil {
			u.Object[name] = maps.Clone(values)
		}
	}
	return u
}

// goodCopyOf returns the copy with the last good values of a live Secret, or nil.
func (p project) goodCopyOf(secret object, live state) object {
	reference, exists := p.history.GoodSecrets[secret.GetName()]
	if !exists || !is(secret, secretKind) || !p.history.mayCopy(secret) {
		return nil
	}
	return live.copyOf(secret, reference)
}

// copyReference identifies a copy.
type copyReference struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid"`
}

// copyOf returns nil unless the reference leads to a copy of the original.
func (s state) copyOf(original object, reference copyReference) object {
	u := s.objects[key{kindOf(original), original.GetNamespace(), reference.Name}]
	if u == nil || u.GetUID() != reference.UID || originalOf(u) != keyOf(original) {
		return nil
	}
	return u
}

func (h *history) setGoodSecret(name string, reference copyReference) {
	if h.GoodSecrets == nil {
		h.GoodSecrets = map[string]copyReference{}
	}
	h.GoodSecrets[name] = reference
}

// goodSecrets returns the project's Secrets that have a copy, with the values of that copy. The keys that others maintain are left out.
func (p project) goodSecrets(live state) (secrets []object) {
	for _, secret := range live.members(p.record) {
		goodCopy := p.goodCopyOf(secret, live)
		if goodCopy == nil {
			continue
		}
		data := maps.Clone(field[map[string]any](goodCopy, "data"))
		maps.DeleteFunc(data, func(name string, _ any) bool { return isKeyOfOthers(secret, name) })
		u := newObject(secretKind, secret.GetNamespace(), secret.GetName())
		u.SetLabels(secret.GetLabels())
		annotations := secret.GetAnnotations()
		delete(annotations, podconfig.EarlierAnnotation)
		if len(annotations) > 0 {
			u.SetAnnotations(annotations)
		}
		u.Object["type"] = secret.Object["type"]
		u.Object["data"] = data
		secrets = append(secrets, u)
	}
	return secrets
}

// isKeyOfOthers reports whether a key of a live object has a field manager, and holt deploy is not among those.
func isKeyOfOthers(live object, name string) bool {
	var owners []string
	for _, entry := range live.GetManagedFields() {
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
