package gatewayapi

import (
	"embed"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/bundle"
)

//go:embed definitions/*.bin
var files embed.FS

// Bundle returns the CRDs and the GatewayClass.
func Bundle() bundle.Bundle {
	return bundle.Bundle{Files: files, Class: class, ClassStatus: classStatus,
		Plurals: []string{"gatewayclasses", "gateways", "httproutes", "grpcroutes", "tlsroutes", "referencegrants", "backendtlspolicies"}}
}

func class() *kinds.CustomObject {
	o := &kinds.CustomObject{}
	o.APIVersion = v1.GroupVersion.String()
	o.Kind = "GatewayClass"
	o.Name = gateway.ClassName
	o.Edit()["spec"] = map[string]any{"controllerName": gateway.ControllerName}
	return o
}

// classStatus returns the initial status of the class. That saves a later write, which would have to load the class's
// schema.
func classStatus(crd *apiextensionsv1.CustomResourceDefinition, created metav1.Time) (map[string]any, error) {
	status := gateway.ClassStatus(&v1.GatewayClass{ObjectMeta: metav1.ObjectMeta{Generation: 1}}, crd.Annotations)
	for i := range status.Conditions {
		status.Conditions[i].LastTransitionTime = created
	}
	return runtime.DefaultUnstructuredConverter.ToUnstructured(&status)
}
