package csidriver

import (
	"fmt"
	"os"
	"path/filepath"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// Pack writes the driver's image into a folder of archives.
func (o Options) Pack(folder string) error {
	if _, err := os.Stat(o.Program); err != nil {
		return fmt.Errorf("%w; build it with: make csi", err)
	}
	driver := ociarchive.Layer{
		"/csi-driver":                {Source: o.Program, Mode: 0o755},
		"/csi-attacher":              {Link: "csi-driver"},
		"/csi-node-driver-registrar": {Link: "csi-driver"},
		"/etc/mtab":                  {Link: "/proc/self/mounts"},
	}
	tools := "mount mkfs.ext4 resize2fs"
	if o.Sidecars != "" {
		tools += " mkfs.xfs xfs_growfs"
	}
	if err := debianimage.AddPrograms(driver, tools); err != nil {
		return err
	}
	layers := []ociarchive.Layer{driver}
	if o.Sidecars != "" {
		for _, name := range []string{"csi-provisioner", "csi-resizer", "csi-snapshotter", "snapshot-controller"} {
			layers = append(layers, ociarchive.Layer{"/" + name: {Source: filepath.Join(o.Sidecars, name), Mode: 0o755}})
		}
	}
	return debianimage.Refresh(filepath.Join(folder, "csi.tar"),
		ociarchive.Spec{Name: "holt.local/csi:1", Layers: layers, Config: ociv1.ImageConfig{Env: []string{"PATH=/usr/bin"}}})
}
