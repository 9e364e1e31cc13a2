package gatewayapi

import (
	"embed"
	"fmt"
	"time"

	"github.com/google/uuid"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/writepath"
)

//go:embed definitions/*.bin
var files embed.FS

var plurals = []string{"gatewayclasses", "gateways", "httproutes", "grpcroutes", "tlsroutes", "referencegrants", "backendtlspolicies"}

func fileOf(plural string) string { return "definitions/" + plural + ".bin" }

// definitions returns the definitions in their stored form.
func definitions() ([]*apiextensionsv1.CustomResourceDefinition, error) {
	var all []*apiextensionsv1.CustomResourceDefinition
	for _, plural := range plurals {
		d := &apiextensionsv1.CustomResourceDefinition{}
		raw, err := files.ReadFile(fileOf(plural))
		if err == nil {
			err = d.Unmarshal(raw)
		}
		if err != nil {
			return nil, fmt.Errorf("read the built-in definition of %s: %w", plural, err)
		}
		all = append(all, d)
	}
	return all, nil
}

// managedFields gives Holt one field that never changes. So a server-side apply of another version has no conflict.
// Without any entry, all fields would belong to the manager before-first-apply.
func managedFields() []metav1.ManagedFieldsEntry {
	return []metav1.ManagedFieldsEntry{{Manager: "holt", Operation: metav1.ManagedFieldsOperationUpdate,
		APIVersion: apiextensionsv1.SchemeGroupVersion.String(), FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:group":{}}}`)}}
}

func class() *kinds.CustomObject {
	o := &kinds.CustomObject{}
	o.APIVersion, o.Kind, o.Name = v1.GroupVersion.String(), "GatewayClass", gateway.ClassName
	o.Edit()["spec"] = map[string]any{"controllerName": gateway.ControllerName}
	return o
}

// CreateOps returns the ops that create the definitions and the class. The op of an existing object fails by itself.
func CreateOps(reg *kinds.Registry, now time.Time) ([]fsm.Op, error) {
	all, err := definitions()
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
		ops = append(ops, op)
		return err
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
	// With its status the class needs no write, which would read its schema.
	c, status := class(), gateway.ClassStatus(&v1.GatewayClass{ObjectMeta: metav1.ObjectMeta{Generation: 1}}, all[0].Annotations)
	for i := range status.Conditions {
		status.Conditions[i].LastTransitionTime = created
	}
	if c.Edit()["status"], err = runtime.DefaultUnstructuredConverter.ToUnstructured(&status); err != nil {
		return nil, err
	}
	err = add(gateway.Classes, c)
	return ops, err
}
