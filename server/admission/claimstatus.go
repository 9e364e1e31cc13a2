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

// ResourceClaimStatus returns the step that divides the right to a claim's status. The allocation and the consumers need
// resourceclaims/binding in the whole cluster. A device's status needs resourceclaims/driver, with the name of its driver.
func ResourceClaimStatus(authz Authorizer) Step {
	return func(ctx context.Context, a *Attributes) error {
		next, has := a.Object.(*resourcev1.ResourceClaim)
		old, had := a.Old.(*resourcev1.ResourceClaim)
		if !has || !had || a.Subresource != "status" {
			return nil
		}
		may := func(verb, subresource, namespace, name string) bool {
			allowed, _ := authz.Authorize(ctx, auth.Attributes{User: a.User, ResourceRequest: true, Verb: verb, Group: resourcev1.GroupName,
				Version: "v1", Resource: a.Kind.Resource, Subresource: subresource, Namespace: namespace, Name: name})
			return allowed
		}
		var errs field.ErrorList
		if rebound(&next.Status, &old.Status) && !may(a.Verb, resourcev1.SubresourceBinding, "", "") {
			errs = append(errs, field.Forbidden(field.NewPath("status", "allocation"), fmt.Sprintf(
				`changing status.allocation or status.reservedFor requires resource="resourceclaims/binding", verb="%s" permission`, a.Verb)))
		}
		verbs := []string{resourcev1.VerbPrefixArbitraryNode + a.Verb}
		if runsBeside(a.User, next.Status.Allocation) {
			verbs = []string{resourcev1.VerbPrefixAssociatedNode + a.Verb, verbs[0]}
		}
		for _, driver := range changedDrivers(&next.Status, &old.Status) {
			if !slices.ContainsFunc(verbs, func(verb string) bool { return may(verb, resourcev1.SubresourceDriver, a.Namespace, driver) }) {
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

func rebound(next, old *resourcev1.ResourceClaimStatus) bool {
	return !equality.Semantic.DeepEqual(next.Allocation, old.Allocation) || !slices.Equal(next.ReservedFor, old.ReservedFor)
}

// changedDrivers returns the drivers whose devices have another status. A deallocation changes no driver's status.
func changedDrivers(next, old *resourcev1.ResourceClaimStatus) []string {
	if next.Allocation == nil {
		return nil
	}
	drivers := sets.New[string]()
	for _, pair := range [][2][]resourcev1.AllocatedDeviceStatus{{next.Devices, old.Devices}, {old.Devices, next.Devices}} {
		for _, d := range pair[0] {
			if !slices.ContainsFunc(pair[1], func(other resourcev1.AllocatedDeviceStatus) bool { return equality.Semantic.DeepEqual(d, other) }) {
				drivers.Insert(d.Driver)
			}
		}
	}
	return sets.List(drivers)
}

// runsBeside reports whether the user is a service account of a pod on the only node that the allocation allows.
func runsBeside(user auth.User, allocation *resourcev1.AllocationResult) bool {
	node := user.Extra[auth.ExtraNodeName]
	if allocation == nil || len(node) != 1 || !strings.HasPrefix(user.Name, "system:serviceaccount:") {
		return false
	}
	return equality.Semantic.DeepEqual(allocation.NodeSelector, &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: node}}}}})
}
