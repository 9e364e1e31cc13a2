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
// restores from the first one what no release has, such as a Secret. They last until the original is restored or a release is saved.

func isGoodCopy(u object) bool {
	return is(u, apply.ConfigMap, apply.Secret) && u.GetAnnotations()[podconfig.CopyOfAnnotation] != ""
}

func originalOf(goodCopy object) key {
	return key{kindOf(goodCopy), goodCopy.GetNamespace(), goodCopy.GetAnnotations()[podconfig.CopyOfAnnotation]}
}

func (s state) goodCopies(c *record) []object {
	return slices.DeleteFunc(s.members(c), func(u object) bool { return !isGoodCopy(u) })
}

// mayCopy reports whether a live object has values that a rollback may write, and whether the API would let it.
func (h *history) mayCopy(live object) bool {
	return is(live, apply.ConfigMap, apply.Secret) && h.isInReach(live) && !field[bool](live, "immutable")
}

// newCopy returns a copy of a live object. Its name is random, so that nobody can have created it before.
func (p project) newCopy(original object) object {
	u := newObject(kindOf(original), original.GetNamespace(), p.record.name+"."+strings.ToLower(rand.Text()))
	u.SetLabels(map[string]string{partOfLabel: p.record.id()})
	u.SetAnnotations(map[string]string{podconfig.CopyOfAnnotation: original.GetName()})
	copyValuesTo(u, original)
	return u
}

// goodCopyOf returns the copy with the last good values of a live object, or nil.
func (p project) goodCopyOf(original object, live state) object {
	if !p.history.mayCopy(original) {
		return nil
	}
	return live.copyOf(original, p.history.GoodCopies[keyOf(original).String()])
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

func (h *history) setGoodCopy(original object, reference copyReference) {
	if h.GoodCopies == nil {
		h.GoodCopies = map[string]copyReference{}
	}
	h.GoodCopies[keyOf(original).String()] = reference
}

// restoredFromCopies returns the project's objects that have a copy with their last good values, with those values. It leaves out the
// objects that a release has, and the keys that others maintain.
func (p project) restoredFromCopies(r *release, live state) (restored []object) {
	inRelease := byKey(r.objects())
	for _, original := range live.members(p.record) {
		goodCopy := p.goodCopyOf(original, live)
		if goodCopy == nil || inRelease[keyOf(original)] != nil {
			continue
		}
		u := newObject(kindOf(original), original.GetNamespace(), original.GetName())
		u.SetLabels(original.GetLabels())
		annotations := original.GetAnnotations()
		delete(annotations, podconfig.EarlierAnnotation)
		if len(annotations) > 0 {
			u.SetAnnotations(annotations)
		}
		if secretType, exists := original.Object["type"]; exists {
			u.Object["type"] = secretType
		}
		copyValuesTo(u, goodCopy)
		maps.DeleteFunc(field[map[string]any](u, "data"), func(name string, _ any) bool { return isKeyOfOthers(original, name) })
		restored = append(restored, u)
	}
	return restored
}

func copyValuesTo(target, source object) {
	for _, name := range []string{"data", "binaryData"} {
		if values := field[map[string]any](source, name); values != nil {
			target.Object[name] = maps.Clone(values)
		}
	}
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
