package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/auth"
)

// ResourceClaimStatus returns the step that authorizes each part of a ResourceClaim's status separately. Changing the
// allocation or the consumers requires cluster-wide permission for resourceclaims/binding. Changing a device's status
// requires permission for resourceclaims/driver, with the name of the device's driver.
func ResourceClaimStatus(authz Authorizer) Step {
	return func(ctx context.Context, a *Attributes) error {
		next, hasNew := a.Object.(*resourcev1.ResourceClaim)
		old, hasOld := a.Old.(*resourcev1.ResourceClaim)
		if !hasNew || !hasOld || a.Subresource != "status" {
			return nil
		}
		may := func(verb, subresource, namespace, name string) bool {
			allowed, _ := authz.Authorize(ctx, auth.Attributes{User: a.User, ResourceRequest: true, Verb: verb, Group: resourcev1.GroupName,
				Version: "v1", Resource: a.Kind.Resource, Subresource: subresource, Namespace: namespace, Name: name})
			return allowed
		}
		var errs field.ErrorList
		if bindingChanged(&next.Status, &old.Status) && !may(a.Verb, resourcev1.SubresourceBinding, "", "") {
			errs = append(errs, field.Forbidden(field.NewPath("status", "allocation"), fmt.Sprintf(
				`changing status.allocation or status.reservedFor requires resource="resourceclaims/binding", verb="%s" permission`, a.Verb)))
		}
		verbs := []string{resourcev1.VerbPrefixArbitraryNode + a.Verb}
		if runsOnAllocatedNode(a.User, next.Status.Allocation) {
			verbs = []string{resourcev1.VerbPrefixAssociatedNode + a.Verb, verbs[0]}
		}
		for _, driver := range changedDrivers(&next.Status, &old.Status) {
			allowedForDriver := func(verb string) bool { return may(verb, resourcev1.SubresourceDriver, a.Namespace, driver) }
			if !slices.ContainsFunc(verbs, allowedForDriver) {
				errs = append(errs, field.Forbidden(field.NewPath("status", "devices"), fmt.Sprintf(
					`changing status.devices requires resource="resourceclaims/driver", verb="%s" permission: driver %q is forbidden: User %q cannot %s it`,
					verbs, driver, a.User.Name, verbs[0])))
			}
		}
		if len(errs) > 0 {
			return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), a.Name, errs)
		}
		return nil
	}
}

func bindingChanged(next, old *resourcev1.ResourceClaimStatus) bool {
	return !equality.Semantic.DeepEqual(next.Allocation, old.Allocation) || !slices.Equal(next.ReservedFor, old.ReservedFor)
}

// changedDrivers returns the drivers for which the status of a device has changed. A deallocation changes no driver's status.
func changedDrivers(next, old *resourcev1.ResourceClaimStatus) []string {
	if next.Allocation == nil {
		return nil
	}
	drivers := sets.New[string]()
	addUnmatched := func(devices, others []resourcev1.AllocatedDeviceStatus) {
		for _, device := range devices {
			same := func(other resourcev1.AllocatedDeviceStatus) bool { return equality.Semantic.DeepEqual(device, other) }
			if !slices.ContainsFunc(others, same) {
				drivers.Insert(device.Driver)
			}
		}
	}
	addUnmatched(next.Devices, old.Devices)
	addUnmatched(old.Devices, next.Devices)
	return sets.List(drivers)
}

// runsOnAllocatedNode reports whether the user is a service account of a pod on the only node that the allocation allows.
func runsOnAllocatedNode(user auth.User, allocation *resourcev1.AllocationResult) bool {
	node := user.Extra[auth.ExtraNodeName]
	if allocation == nil || len(node) != 1 || !strings.HasPrefix(user.Name, "system:serviceaccount:") {
		return false
	}
	onlyThisNode := &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: node}},
	}}}
	return equality.Semantic.DeepEqual(allocation.NodeSelector, onlyThisNode)
}
