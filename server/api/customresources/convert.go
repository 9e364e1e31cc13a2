package customresources

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/kinds"
)

// reviewBatch bounds the objects of one ConversionReview, and so the decoded objects that a list holds at once.
const reviewBatch = 200

// convert implements kinds.Custom.Convert. As in Kubernetes, a stored object gets the defaults of the version that it is
// stored in, is converted, and is pruned by the target's schema. After an error, some elements of objects may already have
// been replaced by their conversions.
func (v *version) convert(ctx context.Context, objects []*kinds.CustomObject) error {
	var pending []int
	for i, o := range objects {
		if done := v.converted(o); done != nil {
			objects[i] = done
		} else {
			pending = append(pending, i)
		}
	}
	for batch := range slices.Chunk(pending, reviewBatch) {
		copies := make([]*kinds.CustomObject, len(batch))
		for j, i := range batch {
			copies[j] = objects[i].DeepCopyObject().(*kinds.CustomObject)
		}
		if err := v.convertInPlace(ctx, copies); err != nil {
			return apierrors.NewInternalError(err)
		}
		for j, i := range batch {
			done, err := v.remember(objects[i], copies[j])
			if err != nil {
				return apierrors.NewInternalError(err)
			}
			objects[i] = done
		}
	}
	return nil
}

// converted returns the object in this version if that takes no work, or nil.
func (v *version) converted(o *kinds.CustomObject) *kinds.CustomObject {
	if o.Conversions != nil {
		if c := v.slot(o).Load(); c != nil && c.VersionID == v.id {
			return c.Object
		}
	} else if o.Edited() && o.APIVersion == v.apiVersion {
		return o
	}
	return nil
}

func (v *version) slot(stored *kinds.CustomObject) *atomic.Pointer[kinds.Conversion] {
	if stored.APIVersion == v.apiVersion {
		return &stored.Conversions.Own
	}
	return &stored.Conversions.Other
}

// remember caches the conversion of a stored object. It returns the original if nothing has changed.
func (v *version) remember(original, result *kinds.CustomObject) (*kinds.CustomObject, error) {
	if original.Conversions == nil {
		return result, nil
	}
	if err := result.Compact(original); err != nil {
		return nil, err
	}
	if original.APIVersion == v.apiVersion && result.SameContent(original) {
		result = original
	} else {
		result.ManagedFields = original.ManagedFields // equal, and the largest part of the metadata
	}
	v.slot(original).Store(&kinds.Conversion{VersionID: v.id, Object: result})
	return result, nil
}

// convertInPlace converts the objects to this version. After an error they may be partly converted, so the caller must
// discard them.
func (v *version) convertInPlace(ctx context.Context, objects []*kinds.CustomObject) error {
	var inOtherVersion []*kinds.CustomObject
	for _, o := range objects {
		if from := v.resource.versions[o.APIVersion]; from != nil && !o.Edited() {
			if err := from.normalize(o); err != nil {
				return err
			}
		}
		if o.APIVersion != v.apiVersion {
			inOtherVersion = append(inOtherVersion, o)
		}
	}
	if hook := v.resource.webhook; hook != nil && len(inOtherVersion) > 0 {
		from := inOtherVersion[0].GroupVersionKind()
		if err := hook.convert(ctx, inOtherVersion, v.apiVersion); err != nil {
			return fmt.Errorf("conversion webhook for %s failed: %w", from, err)
		}
	}
	for _, o := range inOtherVersion {
		o.APIVersion = v.apiVersion
		if _, err := v.prune(o); err != nil {
			return err
		}
	}
	return nil
}
