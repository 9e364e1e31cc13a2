package bundle

import (
	"fmt"
	"io/fs"
	"time"

	"github.com/google/uuid"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// Bundle is one API.
type Bundle struct {
	// Files has the File of each plural.
	Files fs.FS
	// Plurals names the CRDs. The first one defines Class.
	Plurals []string
	// Class returns a new object.
	Class func() *kinds.CustomObject
	// ClassStatus, unless nil, returns the status with which a new cluster's class needs no write.
	ClassStatus func(of *apiextensionsv1.CustomResourceDefinition, created metav1.Time) (map[string]any, error)
}

// File returns the path of a CRD.
func File(plural string) string { return "definitions/" + plural + ".bin" }

// Definitions returns the CRDs in their stored form.
func (b Bundle) Definitions() ([]*apiextensionsv1.CustomResourceDefinition, error) {
	var all []*apiextensionsv1.CustomResourceDefinition
	for _, plural := range b.Plurals {
		raw, err := fs.ReadFile(b.Files, File(plural))
		if err != nil {
			return nil, fmt.Errorf("read the built-in CRD for %s: %w", plural, err)
		}
		d := &apiextensionsv1.CustomResourceDefinition{}
		if err := d.Unmarshal(raw); err != nil {
			return nil, fmt.Errorf("decode the built-in CRD for %s: %w", plural, err)
		}
		all = append(all, d)
	}
	return all, nil
}

// managedFields gives Holt one field that never changes, so that a server-side apply of another version does not conflict.
// Without any entry, all fields would belong to the manager before-first-apply.
func managedFields() []metav1.ManagedFieldsEntry {
	return []metav1.ManagedFieldsEntry{{Manager: "holt", Operation: metav1.ManagedFieldsOperationUpdate,
		APIVersion: apiextensionsv1.SchemeGroupVersion.String(), FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:group":{}}}`)}}
}

// CreateOps returns the ops that create the CRDs and the class. If an object exists already, only its own op fails.
func (b Bundle) CreateOps(reg *kinds.Registry, now time.Time) ([]fsm.Op, error) {
	all, err := b.Definitions()
	if err != nil {
		return nil, err
	}
	created := metav1.NewTime(now.Truncate(time.Second))
	var ops []fsm.Op
	add := func(resource string, obj fsm.Value) error {
		obj.SetUID(types.UID(uuid.NewString()))
		obj.SetCreationTimestamp(created)
		obj.SetGeneration(1)
		op, err := writepath.CreateOp(reg.ByStore(resource), obj)
		if err != nil {
			return err
		}
		ops = append(ops, op)
		return nil
	}
	for _, d := range all {
		d.ManagedFields = managedFields()
		for i := range d.Status.Conditions {
			d.Status.Conditions[i].LastTransitionTime = created
		}
		if err := add(kinds.Definitions, d); err != nil {
			return nil, err
		}
	}
	class := b.Class()
	if b.ClassStatus != nil {
		if class.Edit()["status"], err = b.ClassStatus(all[0], created); err != nil {
			return nil, err
		}
	}
	if err := add(kinds.CustomObjects+all[0].Name, class); err != nil {
		return nil, err
	}
	return ops, nil
}
