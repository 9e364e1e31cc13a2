package volumesnapshotapi

import (
	"embed"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/bundle"
)

// DefaultClassAnnotation marks the class of volume snapshots that name no class. Each driver has its own default.
const DefaultClassAnnotation = "snapshot.storage.kubernetes.io/is-default-class"

//go:embed definitions/*.bin
var files embed.FS

// Bundle returns the CRDs and the class.
func Bundle() bundle.Bundle {
	return bundle.Bundle{Files: files, Class: class, Plurals: []string{"volumesnapshotclasses", "volumesnapshotcontents", "volumesnapshots"}}
}

func class() *kinds.CustomObject {
	o := &kinds.CustomObject{}
	o.APIVersion = snapshotv1.SchemeGroupVersion.String()
	o.Kind = "VolumeSnapshotClass"
	o.Name = "holt"
	o.Annotations = map[string]string{DefaultClassAnnotation: "true"}
	content := o.Edit()
	content["driver"] = copies.Driver
	content["deletionPolicy"] = string(snapshotv1.VolumeSnapshotContentDelete)
	return o
}
