package kinds

import (
	"slices"
	"strings"
	"time"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/crdspec"
)

// Definitions is the store's name for CustomResourceDefinitions (CRDs). The schemas of a stored CRD are compressed, so
// read them through WholeDefinition. All other fields can be read directly.
const Definitions = "customresourcedefinitions.apiextensions.k8s.io"

// ByGroup indexes CRDs by their API group.
const ByGroup = "group"

type definition = apiextensionsv1.CustomResourceDefinition

func customResourceDefinition() *Kind {
	gvk := apiextensionsv1.SchemeGroupVersion.WithKind("CustomResourceDefinition")
	newBody := func() fsm.Value { return &definition{} }
	return &Kind{
		GVK:      gvk,
		Resource: "customresourcedefinitions", Singular: "customresourcedefinition",
		ShortNames: []string{"crd", "crds"}, Categories: []string{"api-extensions"},
		RequiresResourceVersion: true,
		Finalizer:               apiextensionsv1.CustomResourceCleanupFinalizer,
		New:                     newBody,
		NewList:                 func() runtime.Object { return &apiextensionsv1.CustomResourceDefinitionList{} },
		Default:                 func(obj fsm.Value) { apiextensionsv1.SetObjectDefaults_CustomResourceDefinition(obj.(*definition)) },
		Prepare:                 prepareDefinition,
		Warnings:                func(obj fsm.Value) []string { return crdspec.Warnings(obj.(*definition)) },
		ValidateCreate:          func(obj fsm.Value) field.ErrorList { return crdspec.Validate(obj.(*definition), nil) },
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return crdspec.Validate(obj.(*definition), old.(*definition))
		},
		Subresources: map[string]Subresource{
			"status": statusOnlySubresource(gvk, newBody, func(obj, body *definition) field.ErrorList {
				obj.Status = body.Status
				// This fails only for a CRD without a storage version, which validation does not let into the store.
				if version, err := apihelpers.GetCRDStorageVersion(obj); err == nil && len(obj.Status.StoredVersions) == 0 {
					obj.Status.StoredVersions = []string{version}
				}
				return crdspec.ValidateNames(&obj.Status.AcceptedNames, field.NewPath("status", "acceptedNames"))
			}),
		},
		Indexes: map[string]fsm.IndexFunc{ByGroup: func(obj fsm.Value) []string { return []string{obj.(*definition).Spec.Group} }},
		Columns: []metav1.TableColumnDefinition{
			column("Scope", "string", "Cluster/Namespaced"), column("Versions", "string", "Served versions"), createdAt(),
			wide("Group", "string", "API group"), wide("Kind", "string", "CustomResource kind"),
			wide("ShortNames", "string", "Short names"), wide("Established", "boolean", "Established status"),
		},
		Row: definitionRow,
	}
}

// prepareDefinition records each storage version in the status, because objects may exist in that version from now on.
func prepareDefinition(obj, old fsm.Value) {
	preparer[*definition]{
		spec:       func(d *definition) any { return &d.Spec },
		initStatus: func(d *definition) { d.Status = apiextensionsv1.CustomResourceDefinitionStatus{} },
		keepStatus: func(d, old *definition) { d.Status = *old.Status.DeepCopy() },
	}.prepare(obj, old)
	d := obj.(*definition)
	// This fails only for a CRD without a storage version, which validation rejects afterward.
	if version, err := apihelpers.GetCRDStorageVersion(d); err == nil && !slices.Contains(d.Status.StoredVersions, version) {
		d.Status.StoredVersions = append(d.Status.StoredVersions, version)
	}
}

func definitionRow(obj fsm.Value, _ time.Time) []any {
	d := obj.(*definition)
	var served []string
	for _, v := range d.Spec.Versions {
		if v.Served && v.Storage {
			served = append(served, v.Name+"(storage)")
		} else if v.Served {
			served = append(served, v.Name)
		}
	}
	slices.Sort(served)
	return []any{string(d.Spec.Scope), strings.Join(served, ","), createdCell(d), d.Spec.Group, d.Spec.Names.Kind,
		strings.Join(d.Spec.Names.ShortNames, ","), apihelpers.IsCRDConditionTrue(d, apiextensionsv1.Established)}
}
