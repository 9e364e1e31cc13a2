package kinds

import (
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

const (
	// IPAddresses is the kind's name in the store.
	IPAddresses = "ipaddresses.networking.k8s.io"
	// IPAllocator is the managed-by label of the IPAddress objects of cluster IPs.
	IPAllocator = "ipallocator.k8s.io"
)

func ipAddress() *Kind {
	return &Kind{
		GVK:      networkingv1.SchemeGroupVersion.WithKind("IPAddress"),
		Resource: "ipaddresses", Singular: "ipaddress", ShortNames: []string{"ip"},
		New:          func() fsm.Value { return &networkingv1.IPAddress{} },
		NewList:      func() runtime.Object { return &networkingv1.IPAddressList{} },
		Validate:     validateIPAddress,
		ValidateName: validateAddressName,
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*networkingv1.IPAddress).Spec.ParentRef,
				old.(*networkingv1.IPAddress).Spec.ParentRef, field.NewPath("spec", "parentRef"))
		},
		Columns: []metav1.TableColumnDefinition{
			column("ParentRef", "string", networkingv1.IPAddressSpec{}.SwaggerDoc()["parentRef"]),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			return []any{parentText(obj.(*networkingv1.IPAddress).Spec.ParentRef)}
		},
	}
}

// validateAddressName requires the canonical form of an IP address, so that no address can have two objects.
func validateAddressName(name string, _ bool) []string {
	var messages []string
	for _, err := range validation.IsValidIP(&field.Path{}, name) {
		messages = append(messages, err.Detail)
	}
	return messages
}

func validateIPAddress(obj fsm.Value) field.ErrorList {
	ref := obj.(*networkingv1.IPAddress).Spec.ParentRef
	path := field.NewPath("spec", "parentRef")
	if ref == nil {
		return field.ErrorList{field.Required(path, "")}
	}
	var errs field.ErrorList
	if ref.Group != "" {
		errs = append(errs, invalid(path.Child("group"), ref.Group, validation.IsDNS1123Subdomain(ref.Group))...)
	}
	errs = append(errs, requireSegment(ref.Resource, path.Child("resource"), "")...)
	errs = append(errs, requireSegment(ref.Name, path.Child("name"), "")...)
	if ref.Namespace != "" {
		errs = append(errs, invalid(path.Child("namespace"), ref.Namespace, content.IsPathSegmentName(ref.Namespace))...)
	}
	return errs
}

func parentText(ref *networkingv1.ParentReference) string {
	if ref == nil {
		return none
	}
	parts := []string{strings.ToLower(schema.GroupResource{Group: ref.Group, Resource: ref.Resource}.String())}
	if ref.Namespace != "" {
		parts = append(parts, ref.Namespace)
	}
	return strings.Join(append(parts, ref.Name), "/")
}
