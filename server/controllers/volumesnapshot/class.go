package volumesnapshot

import (
	"fmt"
	"maps"
	"slices"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/server/objects/volumesnapshotapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

type class = snapshotv1.VolumeSnapshotClass

func (p *planner) findClass(name string) *class {
	return volumeutil.Decode[class](p.view, p.watch(fsm.Key{Resource: volumeutil.SnapshotClasses, Name: name}))
}

// class returns a valid class of Holt's driver. Without a name it returns a class without a name, whose policy is Delete.
func (p *planner) class(name *string) (*class, error) {
	if name == nil {
		return &class{Driver: copies.Driver, DeletionPolicy: snapshotv1.VolumeSnapshotContentDelete}, nil
	}
	c := p.findClass(*name)
	if c == nil {
		return nil, fmt.Errorf("VolumeSnapshotClass %q does not exist; create it, or name no class", *name)
	}
	if c.Driver != copies.Driver {
		return nil, fmt.Errorf("VolumeSnapshotClass %q is for the driver %s; name a class of %s, or no class", *name, c.Driver, copies.Driver)
	}
	for _, key := range slices.Sorted(maps.Keys(c.Parameters)) {
		if value := c.Parameters[key]; key != "mayPause" || value != "true" && value != "false" {
			return nil, fmt.Errorf(`VolumeSnapshotClass %q has the parameter %s: %q; the only parameter is mayPause: "true" or "false"`, *name, key, value)
		}
	}
	return c, nil
}

// defaultClasses returns the names of the default classes of Holt's driver.
func (p *planner) defaultClasses() (names []string) {
	for o := range p.view.List(p.watch(fsm.Key{Resource: volumeutil.SnapshotClasses}).Resource, "") {
		if c := p.findClass(o.Name); c != nil && c.Driver == copies.Driver && c.Annotations[volumesnapshotapi.DefaultClassAnnotation] == "true" {
			names = append(names, c.Name)
		}
	}
	return names
}
