package writepath

import (
	"errors"
	"fmt"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// BeforeUpdate makes obj the next state of old. It applies the defaults, keeps the status and the metadata that the
// server decides, and raises the generation if the specification changed. track is as in BeforeCreate, and only it can fail.
func BeforeUpdate(k *kinds.Kind, obj, old fsm.Value, track func() error) error {
	keepMeta(obj, old)
	if k.Default != nil {
		k.Default(obj)
	}
	if track != nil {
		if err := track(); err != nil {
			return err
		}
	}
	if k.Prepare != nil {
		k.Prepare(obj, old)
	}
	return nil
}

// keepMeta keeps the metadata that no client changes.
func keepMeta(obj, old fsm.Value) {
	obj.SetName(old.GetName())
	obj.SetUID(old.GetUID())
	obj.SetCreationTimestamp(old.GetCreationTimestamp())
	obj.SetDeletionTimestamp(old.GetDeletionTimestamp())
	obj.SetDeletionGracePeriodSeconds(old.GetDeletionGracePeriodSeconds())
	obj.SetGenerateName(old.GetGenerateName())
	obj.SetGeneration(old.GetGeneration())
	obj.SetSelfLink("")
	obj.SetResourceVersion(old.GetResourceVersion())
}

// CheckPreconditions compares a UID and a resource version with the stored object's. An empty value always matches.
func CheckPreconditions(k *kinds.Kind, old fsm.Value, uid types.UID, resourceVersion string) error {
	if have := old.GetUID(); uid != "" && uid != have {
		return apierrors.NewConflict(k.GroupResource(), old.GetName(),
			//lint:ignore ST1005 Kubernetes' words
			fmt.Errorf("Precondition failed: UID in precondition: %v, UID in object meta: %v", uid, have))
	}
	if resourceVersion == "" || resourceVersion == old.GetResourceVersion() {
		return nil
	}
	if _, err := strconv.ParseUint(resourceVersion, 10, 64); err != nil {
		return invalid(k, old, field.ErrorList{field.Invalid(metadata.Child("resourceVersion"), resourceVersion, "must be a decimal number")})
	}
	return Modified(k, old.GetName())
}

// Modified returns the conflict of a write that lost against another write.
func Modified(k *kinds.Kind, name string) error {
	return apierrors.NewConflict(k.GroupResource(), name, errors.New(
		"the object has been modified; please apply your changes to the latest version and try again"))
}
