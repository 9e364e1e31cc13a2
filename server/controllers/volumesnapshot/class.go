package volumesnapshot

import (
	"fmt"
	"maps"
	"slices"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/objects/volumesnapshotapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

type class = snapshotv1.VolumeSnapshotClass

func (p *planner) findClass(name string) *class {
	return volumeutil.Decode[class](p.view, p.watch(fsm.Key{Resource: volumeutil.SnapshotClasses, Name: name}))
}

// class returns the named VolumeSnapshotClass, or an error if Holt's driver cannot use it. If name is nil, it returns an
// unnamed class with the policy Delete.
func (p *planner) class(name *string) (*class, error) {
	if name == nil {
		return &class{Driver: copies.Driver, DeletionPolicy: snapshotv1.VolumeSnapshotContentDelete}, nil
	}
	c := p.findClass(*name)
	if c == nil {
		return nil, fmt.Errorf("VolumeSnapshotClass %q does not exist; create it, or omit the class name", *name)
	}
	if c.Driver != copies.Driver {
		return nil, fmt.Errorf("VolumeSnapshotClass %q is for the driver %s; use a class for %s, or omit the class name", *name, c.Driver, copies.Driver)
	}
	for _, key := range slices.Sorted(maps.Keys(c.Parameters)) {
		value := c.Parameters[key]
		isBool := value == "true" || value == "false"
		if key != "mayPause" || !isBool {
			return nil, fmt.Errorf(`VolumeSnapshotClass %q has the parameter %s: %q; the only parameter is mayPause: "true" or "false"`, *name, key, value)
		}
	}
	return c, nil
}

// defaultClasses returns the names of the default classes of Holt's driver.
func (p *planner) defaultClasses() (names []string) {
	p.watch(fsm.Key{Resource: volumeutil.SnapshotClasses})
	for o := range p.view.List(volumeutil.SnapshotClasses, "") {
		if c := p.findClass(o.Name); c != nil && c.Driver == copies.Driver && c.Annotations[volumesnapshotapi.DefaultClassAnnotation] == "true" {
			names = append(names, c.Name)
		}
	}
	return names
}
