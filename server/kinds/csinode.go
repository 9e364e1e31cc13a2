package kinds

import (
	"fmt"
	"time"

	storagev1 "k8s.io/api/storage/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// maxNodeID is the maximum length of the ID that a driver assigns to a node.
const maxNodeID = 256

func csiNode() *Kind {
	return &Kind{
		GVK:      storagev1.SchemeGroupVersion.WithKind("CSINode"),
		Resource: "csinodes", Singular: "csinode",
		RequiresResourceVersion: true,
		New:                     func() fsm.Value { return &storagev1.CSINode{} },
		NewList:                 func() runtime.Object { return &storagev1.CSINodeList{} },
		// The status belongs to a feature that is off in Kubernetes, so it is not stored and has no subresource.
		Prepare: func(obj, _ fsm.Value) { obj.(*storagev1.CSINode).Status = storagev1.CSINodeStatus{} },
		Validate: func(obj fsm.Value) field.ErrorList {
			return validateNodeDrivers(obj.(*storagev1.CSINode).Spec.Drivers, field.NewPath("spec", "drivers"))
		},
		ValidateUpdate: validateCSINodeUpdate,
		Columns: []metav1.TableColumnDefinition{
			column("Drivers", "integer", "Drivers indicates the number of CSI drivers registered on the node"), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{int64(len(obj.(*storagev1.CSINode).Spec.Drivers)), age(obj, now)}
		},
	}
}

func validateNodeDrivers(drivers []storagev1.CSINodeDriver, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	names := sets.New[string]()
	for i, d := range drivers {
		at := path.Index(i)
		errs = append(errs, validateDriverName(d.Name, at.Child("name"))...)
		if d.NodeID == "" {
			errs = append(errs, field.Required(at.Child("nodeID"), d.NodeID))
		} else if len(d.NodeID) > maxNodeID {
			errs = append(errs, field.Invalid(at.Child("nodeID"), d.NodeID, fmt.Sprintf("must be %d characters or less", maxNodeID)))
		}
		if d.Allocatable != nil {
			errs = append(errs, nonNegative(count{at.Child("allocatable", "count"), valueOf(d.Allocatable.Count)})...)
		}
		if names.Has(d.Name) {
			errs = append(errs, field.Duplicate(at.Child("name"), d.Name))
		}
		names.Insert(d.Name)
		errs = append(errs, validateTopologyKeys(d.TopologyKeys, at)...)
	}
	return errs
}

func validateTopologyKeys(keys []string, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	seen := sets.New[string]()
	for _, key := range keys {
		if key == "" {
			errs = append(errs, field.Required(path, key))
		}
		if seen.Has(key) {
			errs = append(errs, field.Duplicate(path, key))
		}
		seen.Insert(key)
		errs = append(errs, invalid(path, key, qualifiedName(key))...)
	}
	return errs
}

// validateCSINodeUpdate allows drivers to be added and removed. An existing driver may change only how many volumes it can
// attach.
func validateCSINodeUpdate(obj, before fsm.Value) field.ErrorList {
	stored := map[string]storagev1.CSINodeDriver{}
	for _, d := range before.(*storagev1.CSINode).Spec.Drivers {
		stored[d.Name] = d
	}
	var errs field.ErrorList
	for _, d := range obj.(*storagev1.CSINode).Spec.Drivers {
		old, had := stored[d.Name]
		if !had {
			continue
		}
		d.Allocatable = nil
		old.Allocatable = nil
		errs = append(errs, apivalidation.ValidateImmutableField(d, old, field.NewPath("spec", "drivers"))...)
	}
	return errs
}
