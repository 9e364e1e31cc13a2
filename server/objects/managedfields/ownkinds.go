package managedfields

import (
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// addOwnKinds adds the types of Holt's own kinds. Each spec is atomic, because the fields are only valid together.
func (t types) addOwnKinds() {
	object := structural.Generic{Type: "object"}
	root := structural.Structural{Generic: object, Properties: map[string]structural.Structural{
		"spec": {Generic: object, Extensions: structural.Extensions{XPreserveUnknownFields: true, XMapType: new("atomic")}}}}
	t[copies.Resource.GroupVersion().WithKind("VolumeCopies").String()] = t.resourceType(&root)
	t[images.Tags.GroupVersion().WithKind("ImageTag").String()] = t.resourceType(&root)
	t[images.Manifests.GroupVersion().WithKind("ImageManifest").String()] = t.resourceType(&root)
}
