package kinds

import (
	"fmt"
	"strings"
	"time"

	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// Limits on the durations in a CSIDriver, in seconds.
const (
	minTokenSeconds            = 10 * 60
	maxTokenSeconds            = 1 << 32
	minAllocatableUpdatePeriod = 10
)

func csiDriver() *Kind {
	doc := storagev1.CSIDriverSpec{}.SwaggerDoc()
	return &Kind{
		GVK:      storagev1.SchemeGroupVersion.WithKind("CSIDriver"),
		Resource: "csidrivers", Singular: "csidriver",
		RequiresResourceVersion: true,
		New:                     func() fsm.Value { return &storagev1.CSIDriver{} },
		NewList:                 func() runtime.Object { return &storagev1.CSIDriverList{} },
		Warnings:                warn(warnings.CSIDriver),
		Default:                 defaultCSIDriver,
		Prepare:                 prepareCSIDriver,
		Validate:                validateCSIDriver,
		ValidateUpdate:          validateCSIDriverUpdate,
		Columns: []metav1.TableColumnDefinition{
			column("AttachRequired", "boolean", doc["attachRequired"]),
			column("PodInfoOnMount", "boolean", doc["podInfoOnMount"]),
			column("StorageCapacity", "boolean", doc["storageCapacity"]),
			column("TokenRequests", "string", doc["tokenRequests"]),
			column("RequiresRepublish", "boolean", doc["requiresRepublish"]),
			column("Modes", "string", doc["volumeLifecycleModes"]),
			ageColumn(),
		},
		Row: csiDriverRow,
	}
}

func defaultCSIDriver(obj fsm.Value) {
	spec := &obj.(*storagev1.CSIDriver).Spec
	setDefaultPointer(&spec.AttachRequired, true)
	for _, off := range []**bool{
		&spec.PodInfoOnMount, &spec.StorageCapacity, &spec.RequiresRepublish, &spec.SELinuxMount, &spec.PreventPodSchedulingIfMissing,
	} {
		setDefaultPointer(off, false)
	}
	setDefaultPointer(&spec.FSGroupPolicy, storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy)
	if len(spec.VolumeLifecycleModes) == 0 {
		spec.VolumeLifecycleModes = []storagev1.VolumeLifecycleMode{storagev1.VolumeLifecyclePersistent}
	}
}

// prepareCSIDriver increments the generation when the spec changes. As in Kubernetes, a new CSIDriver has no generation.
func prepareCSIDriver(obj, before fsm.Value) {
	if before == nil {
		return
	}
	obj.SetGeneration(before.GetGeneration())
	if !equality.Semantic.DeepEqual(obj.(*storagev1.CSIDriver).Spec, before.(*storagev1.CSIDriver).Spec) {
		obj.SetGeneration(before.GetGeneration() + 1)
	}
}

func validateCSIDriver(obj fsm.Value) field.ErrorList {
	spec := &obj.(*storagev1.CSIDriver).Spec
	path := field.NewPath("spec")
	var errs field.ErrorList
	for _, s := range []struct {
		name  string
		value *bool
	}{
		{"attachedRequired", spec.AttachRequired}, {"podInfoOnMount", spec.PodInfoOnMount}, {"storageCapacity", spec.StorageCapacity},
		{"seLinuxMount", spec.SELinuxMount}, {"preventPodSchedulingIfMissing", spec.PreventPodSchedulingIfMissing},
	} {
		if s.value == nil {
			errs = append(errs, field.Required(path.Child(s.name), ""))
		}
	}
	if spec.FSGroupPolicy != nil {
		errs = append(errs, oneOf(path.Child("fsGroupPolicy"), *spec.FSGroupPolicy, storagev1.FileFSGroupPolicy,
			storagev1.NoneFSGroupPolicy, storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy)...)
	}
	errs = append(errs, validateTokenRequests(spec.TokenRequests, path.Child("tokenRequests"))...)
	for _, mode := range spec.VolumeLifecycleModes {
		errs = append(errs, oneOf(path.Child("volumeLifecycleModes"), mode, storagev1.VolumeLifecyclePersistent, storagev1.VolumeLifecycleEphemeral)...)
	}
	if seconds := spec.NodeAllocatableUpdatePeriodSeconds; seconds != nil && *seconds < minAllocatableUpdatePeriod {
		errs = append(errs, field.Invalid(path.Child("nodeAllocatableUpdatePeriodSeconds"), *seconds,
			fmt.Sprintf("must be greater than or equal to %d seconds", minAllocatableUpdatePeriod)))
	}
	if spec.ServiceAccountTokenInSecrets != nil && len(spec.TokenRequests) == 0 {
		errs = append(errs, field.Invalid(path.Child("serviceAccountTokenInSecrets"), *spec.ServiceAccountTokenInSecrets,
			"serviceAccountTokenInSecrets is set but no tokenRequests are specified"))
	}
	return errs
}

func validateTokenRequests(requests []storagev1.TokenRequest, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	seen := sets.New[string]()
	for i, r := range requests {
		at := path.Index(i)
		if seen.Has(r.Audience) {
			errs = append(errs, field.Duplicate(at.Child("audience"), r.Audience))
			continue
		}
		seen.Insert(r.Audience)
		if r.ExpirationSeconds == nil {
			continue
		}
		at = at.Child("expirationSeconds")
		if *r.ExpirationSeconds < minTokenSeconds {
			errs = append(errs, field.Invalid(at, *r.ExpirationSeconds, "may not specify a duration less than 10 minutes"))
		}
		if *r.ExpirationSeconds > maxTokenSeconds {
			errs = append(errs, field.Invalid(at, *r.ExpirationSeconds, "may not specify a duration larger than 2^32 seconds"))
		}
	}
	return errs
}

func validateCSIDriverUpdate(obj, before fsm.Value) field.ErrorList {
	spec := obj.(*storagev1.CSIDriver).Spec
	old := before.(*storagev1.CSIDriver).Spec
	path := field.NewPath("spec")
	errs := apivalidation.ValidateImmutableField(spec.AttachRequired, old.AttachRequired, path.Child("attachedRequired"))
	return append(errs, apivalidation.ValidateImmutableField(spec.VolumeLifecycleModes, old.VolumeLifecycleModes, path.Child("volumeLifecycleModes"))...)
}

func csiDriverRow(obj fsm.Value, now time.Time) []any {
	spec := &obj.(*storagev1.CSIDriver).Spec
	tokens := unset
	if spec.TokenRequests != nil {
		audiences := make([]string, len(spec.TokenRequests))
		for i, r := range spec.TokenRequests {
			audiences[i] = r.Audience
		}
		tokens = strings.Join(audiences, ",")
	}
	modes := make([]string, len(spec.VolumeLifecycleModes))
	for i, mode := range spec.VolumeLifecycleModes {
		modes[i] = string(mode)
	}
	return []any{
		spec.AttachRequired == nil || *spec.AttachRequired, isTrue(spec.PodInfoOnMount), isTrue(spec.StorageCapacity), tokens,
		isTrue(spec.RequiresRepublish), orNone(strings.Join(modes, ",")), age(obj, now),
	}
}
