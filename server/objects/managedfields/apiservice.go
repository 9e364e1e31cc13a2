package managedfields

import (
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/ptr"
)

// addAPIService adds the type of APIServices, which client-go's schema lacks.
func (t types) addAPIService() {
	type fields = map[string]structural.Structural
	object := func(f fields) structural.Structural {
		return structural.Structural{Generic: structural.Generic{Type: "object"}, Properties: f}
	}
	root := object(fields{
		"spec": object(fields{"group": {}, "version": {}, "groupPriorityMinimum": {}, "versionPriority": {}, "caBundle": {},
			"insecureSkipTLSVerify": {}, "service": object(fields{"namespace": {}, "name": {}, "port": {}})}),
		"status": object(fields{"conditions": {Generic: structural.Generic{Type: "array"}, Items: ptr.To(object(nil)),
			Extensions: structural.Extensions{XListType: ptr.To("map"), XListMapKeys: []string{"type"}}}}),
	})
	t[apiregistrationv1.SchemeGroupVersion.WithKind("APIService").String()] = t.resourceType(&root)
}
