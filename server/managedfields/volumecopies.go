package managedfields

import (
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"

	"github.com/holt-project/holt/internal/contract/copies"
)

// addVolumeCopies adds the type of Holt's own kind. Its spec is atomic, because the fields are only valid together.
func (t types) addVolumeCopies() {
	object := structural.Generic{Type: "object"}
	root := structural.Structural{Generic: object, Properties: map[string]structural.Structural{
		"spec": {Generic: object, Extensions: structural.Extensions{XPreserveUnknownFields: true, XMapType: new("atomic")}}}}
	t[copies.Resource.GroupVersion().WithKind("VolumeCopies").String()] = t.resourceType(&root)
}
