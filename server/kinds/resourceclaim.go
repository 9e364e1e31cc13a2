package kinds

import (
	"strings"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/devices"
)

func resourceClaim() *Kind {
	gvk := resourcev1.SchemeGroupVersion.WithKind("ResourceClaim")
	newBody := func() fsm.Value { return &resourcev1.ResourceClaim{} }
	return &Kind{
		GVK:      gvk,
		Resource: "resourceclaims", Singular: "resourceclaim",
		Namespaced: true,
		New:        newBody,
		NewList:    func() runtime.Object { return &resourcev1.ResourceClaimList{} },
		Default:    func(obj fsm.Value) { devices.DefaultClaim(&obj.(*resourcev1.ResourceClaim).Spec) },
		Prepare: func(obj, old fsm.Value) {
			c := obj.(*resourcev1.ResourceClaim)
			devices.DropFromClaim(&c.Spec)
			c.Status = resourcev1.ResourceClaimStatus{}
			if old != nil {
				c.Status = old.(*resourcev1.ResourceClaim).Status
			}
		},
		ValidateCreate: func(obj fsm.Value) field.ErrorList {
			return devices.ValidateClaim(&obj.(*resourcev1.ResourceClaim).Spec, field.NewPath("spec"))
		},
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*resourcev1.ResourceClaim).Spec, old.(*resourcev1.ResourceClaim).Spec, field.NewPath("spec"))
		},
		Subresources: map[string]Subresource{"status": statusOnlySubresource(gvk, newBody, takeResourceClaimStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("State", "string", "A summary of the current state (allocated, pending, reserved, etc.)."), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{resourceClaimState(obj.(*resourcev1.ResourceClaim)), age(obj, now)}
		},
	}
}

func takeResourceClaimStatus(c, body *resourcev1.ResourceClaim) field.ErrorList {
	old := c.Status
	c.Status = *body.Status.DeepCopy()
	if a := c.Status.Allocation; a != nil {
		for _, result := range a.Devices.Results {
			devices.DefaultTolerations(result.Tolerations)
		}
	}
	devices.DropFromStatus(&c.Status, &old)
	return devices.ValidateStatus(c, &old, field.NewPath("status"))
}

func resourceClaimState(c *resourcev1.ResourceClaim) string {
	var states []string
	if c.DeletionTimestamp != nil {
		states = append(states, "deleted")
	}
	switch {
	case c.Status.Allocation != nil && len(c.Status.ReservedFor) > 0:
		states = append(states, "allocated", "reserved")
	case c.Status.Allocation != nil:
		states = append(states, "allocated")
	case c.DeletionTimestamp == nil:
		states = append(states, "pending")
	}
	return strings.Join(states, ",")
}
