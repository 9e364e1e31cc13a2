package kinds

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// Limits on the number and the total size of a class's parameters.
const (
	maxParameters     = 512
	maxParameterBytes = 256 << 10
)

// The annotations that make a StorageClass the default for PVCs that specify no class.
const (
	defaultStorageClass     = "storageclass.kubernetes.io/is-default-class"
	betaDefaultStorageClass = "storageclass.beta.kubernetes.io/is-default-class"
)

func storageClass() *Kind {
	doc := storagev1.StorageClass{}.SwaggerDoc()
	return &Kind{
		GVK:      storagev1.SchemeGroupVersion.WithKind("StorageClass"),
		Resource: "storageclasses", Singular: "storageclass", ShortNames: []string{"sc"},
		New:      func() fsm.Value { return &storagev1.StorageClass{} },
		NewList:  func() runtime.Object { return &storagev1.StorageClassList{} },
		Warnings: warn(warnings.StorageClass),
		Default: func(obj fsm.Value) {
			c := obj.(*storagev1.StorageClass)
			setDefaultPointer(&c.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete)
			setDefaultPointer(&c.VolumeBindingMode, storagev1.VolumeBindingImmediate)
		},
		Validate:       validateStorageClass,
		ValidateUpdate: validateStorageClassUpdate,
		Columns: []metav1.TableColumnDefinition{
			namedColumn(),
			column("Provisioner", "string", doc["provisioner"]),
			column("ReclaimPolicy", "string", doc["reclaimPolicy"]),
			column("VolumeBindingMode", "string", doc["volumeBindingMode"]),
			column("AllowVolumeExpansion", "string", doc["allowVolumeExpansion"]),
			ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			c := obj.(*storagev1.StorageClass)
			policy := corev1.PersistentVolumeReclaimDelete
			mode := storagev1.VolumeBindingImmediate
			if c.ReclaimPolicy != nil {
				policy = *c.ReclaimPolicy
			}
			if c.VolumeBindingMode != nil {
				mode = *c.VolumeBindingMode
			}
			isDefault := c.Annotations[defaultStorageClass] == "true" || c.Annotations[betaDefaultStorageClass] == "true"
			return []any{nameCell(obj, isDefault), c.Provisioner, string(policy), string(mode), isTrue(c.AllowVolumeExpansion), age(obj, now)}
		},
	}
}

func validateStorageClass(obj fsm.Value) field.ErrorList {
	c := obj.(*storagev1.StorageClass)
	errs := validateProvisioner(c.Provisioner, field.NewPath("provisioner"))
	errs = append(errs, validateParameters(c.Parameters, field.NewPath("parameters"))...)
	if c.ReclaimPolicy != nil && *c.ReclaimPolicy != "" {
		errs = append(errs, oneOf(field.NewPath("reclaimPolicy"), *c.ReclaimPolicy,
			corev1.PersistentVolumeReclaimDelete, corev1.PersistentVolumeReclaimRetain)...)
	}
	at := field.NewPath("volumeBindingMode")
	if c.VolumeBindingMode == nil {
		errs = append(errs, field.Required(at, ""))
	} else {
		errs = append(errs, oneOf(at, *c.VolumeBindingMode, storagev1.VolumeBindingImmediate, storagev1.VolumeBindingWaitForFirstConsumer)...)
	}
	return append(errs, validateTopologies(c.AllowedTopologies, field.NewPath("allowedTopologies"))...)
}

// validateProvisioner checks the name of a driver, ignoring case.
func validateProvisioner(name string, path *field.Path) field.ErrorList {
	if name == "" {
		return field.ErrorList{field.Required(path, name)}
	}
	name = strings.ToLower(name)
	return invalid(path, name, qualifiedName(name))
}

func validateParameters(parameters map[string]string, path *field.Path) field.ErrorList {
	if len(parameters) > maxParameters {
		return field.ErrorList{field.TooLong(path, "", maxParameters)}
	}
	var errs field.ErrorList
	if _, nameless := parameters[""]; nameless {
		errs = append(errs, field.Invalid(path, "", "field can not be empty."))
	}
	return append(errs, validateSize(parameters, maxParameterBytes, path)...)
}

// validateSize bounds the bytes of keys and values.
func validateSize(m map[string]string, limit int, path *field.Path) field.ErrorList {
	size := 0
	for key, value := range m {
		size += len(key) + len(value)
	}
	if size > limit {
		return field.ErrorList{field.TooLong(path, "", limit)}
	}
	return nil
}

func validateTopologies(terms []corev1.TopologySelectorTerm, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	var seen []map[string]sets.Set[string]
	for i, term := range terms {
		at := path.Index(i).Child("matchLabelExpressions")
		if len(term.MatchLabelExpressions) == 0 {
			errs = append(errs, field.Required(at, ""))
			continue
		}
		values := map[string]sets.Set[string]{}
		for j, r := range term.MatchLabelExpressions {
			errs = append(errs, validateTopology(r, at.Index(j))...)
			if _, twice := values[r.Key]; twice {
				errs = append(errs, field.Duplicate(at.Index(j).Child("key"), r.Key))
			}
			values[r.Key] = sets.New(r.Values...)
		}
		for _, other := range seen {
			if equality.Semantic.DeepEqual(values, other) {
				errs = append(errs, field.Duplicate(at, ""))
			}
		}
		seen = append(seen, values)
	}
	return errs
}

func validateTopology(r corev1.TopologySelectorLabelRequirement, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	at := path.Child("values")
	seen := sets.New[string]()
	if len(r.Values) == 0 {
		errs = append(errs, field.Required(at, ""))
	}
	for i, value := range r.Values {
		if seen.Has(value) {
			errs = append(errs, field.Duplicate(at.Index(i), value))
		}
		seen.Insert(value)
	}
	return append(errs, metav1validation.ValidateLabelName(r.Key, path.Child("key"))...)
}

// validateStorageClassUpdate rejects changes to the fields that existing volumes were provisioned with.
func validateStorageClassUpdate(obj, before fsm.Value) field.ErrorList {
	c := obj.(*storagev1.StorageClass)
	old := before.(*storagev1.StorageClass)
	errs := apivalidation.ValidateImmutableField(c.Parameters, old.Parameters, field.NewPath("parameters"))
	errs = append(errs, apivalidation.ValidateImmutableField(c.Provisioner, old.Provisioner, field.NewPath("provisioner"))...)
	errs = append(errs, apivalidation.ValidateImmutableField(c.ReclaimPolicy, old.ReclaimPolicy, field.NewPath("reclaimPolicy"))...)
	return append(errs, apivalidation.ValidateImmutableField(c.VolumeBindingMode, old.VolumeBindingMode, field.NewPath("volumeBindingMode"))...)
}
