package admission

import (
	"context"
	"fmt"

	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// adminAccessLabel marks the namespaces whose claims may access devices that are in use by others.
const adminAccessLabel = "resource.kubernetes.io/admin-access"

// DeviceAdministration returns the step that allows ResourceClaims to request or be granted admin access only in namespaces
// with adminAccessLabel. In Kubernetes, this check is part of the kind itself.
func DeviceAdministration() Step {
	return func(_ context.Context, a *Attributes) error {
		path := newAdminAccess(a)
		if path == nil {
			return nil
		}
		ns, ok := a.View.Get(fsm.Key{Resource: "namespaces", Name: a.Namespace})
		if ok && ns.Value.GetLabels()[adminAccessLabel] == "true" {
			return nil
		}
		return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), a.Name, field.ErrorList{field.Forbidden(path,
			fmt.Sprintf("admin access to devices requires the `%s: true` label on the containing namespace", adminAccessLabel))})
	}
}

// newAdminAccess returns the field in which the write newly requests or grants admin access, or nil. It checks requests
// only on creation, because they are immutable.
func newAdminAccess(a *Attributes) *field.Path {
	switch next := a.Object.(type) {
	case *resourcev1.ResourceClaimTemplate:
		if a.Old == nil {
			return requestedAdminAccess(&next.Spec.Spec)
		}
	case *resourcev1.ResourceClaim:
		old, ok := a.Old.(*resourcev1.ResourceClaim)
		if !ok {
			return requestedAdminAccess(&next.Spec)
		}
		if grantedAdminAccess(&old.Status) == nil {
			return grantedAdminAccess(&next.Status)
		}
	}
	return nil
}

func requestedAdminAccess(spec *resourcev1.ResourceClaimSpec) *field.Path {
	for i, r := range spec.Devices.Requests {
		if r.Exactly != nil && r.Exactly.AdminAccess != nil && *r.Exactly.AdminAccess {
			return field.NewPath("spec", "devices", "requests").Index(i).Child("adminAccess")
		}
	}
	return nil
}

func grantedAdminAccess(status *resourcev1.ResourceClaimStatus) *field.Path {
	if status.Allocation == nil {
		return nil
	}
	for i, r := range status.Allocation.Devices.Results {
		if r.AdminAccess != nil && *r.AdminAccess {
			return field.NewPath("status", "allocation", "devices", "results").Index(i).Child("adminAccess")
		}
	}
	return nil
}
