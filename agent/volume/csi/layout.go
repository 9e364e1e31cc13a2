package csi

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// Plugin is the kubelet's name for the directories of CSI volumes. NAME is that of the PersistentVolume, or of an inline
// volume.
//
//	pods/UID/volumes/kubernetes.io~csi/NAME/vol_data.json     the record of a published volume
//	pods/UID/volumes/kubernetes.io~csi/NAME/mount             its target path
//	plugins/kubernetes.io/csi/DRIVER/HASH/vol_data.json       the record of a staged volume
//	plugins/kubernetes.io/csi/DRIVER/HASH/globalmount         its staging path
//	plugins/kubernetes.io/csi/volumeDevices/publish/NAME/UID  the target path of a block volume
//	plugins/kubernetes.io/csi/volumeDevices/staging/NAME      its staging path
const Plugin = "kubernetes.io~csi"

const recordName = "vol_data.json"

// volumeID identifies a volume among those of all drivers. The keys are the kubelet's, which backup tools read.
type volumeID struct {
	Driver string `json:"driverName"`
	Handle string `json:"volumeHandle"`
}

// record holds everything that is needed to unpublish or unstage a volume. Its paths are real paths on the machine.
type record struct {
	volumeID
	Name string `json:"specVolID"`
	Mode string `json:"volumeLifecycleMode"`
	// Attachment names the VolumeAttachment, if the driver attaches volumes.
	Attachment string `json:"attachmentID,omitempty"`
	// Staging is empty if the driver does not stage the volume.
	Staging string `json:"stagingPath,omitempty"`
	Target  string `json:"targetPath,omitempty"`
}

func (n *Node) pluginDir(parts ...string) string {
	return filepath.Join(n.cfg.Paths.Plugins(), "kubernetes.io", "csi", filepath.Join(parts...))
}

func (n *Node) stageDir(id volumeID) string {
	return n.pluginDir(id.Driver, fmt.Sprintf("%x", sha256.Sum256([]byte(id.Handle))))
}

// publishDir returns the directory of a pod's volume, or the parent of all its CSI volumes if name is empty.
func (n *Node) publishDir(pod types.UID, name string) string {
	return filepath.Join(n.cfg.Paths.Pods(), string(pod), "volumes", Plugin, name)
}

// paths returns where a driver stages and publishes a volume.
func (n *Node) paths(v *Volume) (staging, target string) {
	if v.block() {
		return n.pluginDir("volumeDevices", "staging", v.Name()), n.pluginDir("volumeDevices", "publish", v.Name(), string(v.Pod.UID))
	}
	return filepath.Join(n.stageDir(v.id()), "globalmount"), filepath.Join(n.publishDir(v.Pod.UID, v.Name()), "mount")
}

// readRecord returns nil without an error if the directory has no record.
func readRecord(dir string) (*record, error) {
	file := filepath.Join(dir, recordName)
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := &record{}
	if err == nil {
		err = json.Unmarshal(data, r)
	}
	if err != nil {
		return nil, fmt.Errorf("the record %s is unreadable: %w; unmount the volume by hand, and remove the file", file, err)
	}
	return r, nil
}

// IsInline reports whether dir is the directory of a pod's inline volume. It returns false if it cannot tell.
func IsInline(dir string) bool {
	r, err := readRecord(dir)
	return err == nil && r != nil && r.Mode == string(storagev1.VolumeLifecycleEphemeral)
}

// write puts the record into dir, unless the same record is there. It reports whether dir had no record.
func (r record) write(dir string) (fresh bool, err error) {
	old, err := readRecord(dir)
	switch {
	case err != nil:
		return false, err
	case old != nil && *old == r:
		return false, nil
	case old != nil && old.volumeID != r.volumeID:
		return false, fmt.Errorf("the pod has another CSI volume with the name %q; rename its inline volume", r.Name)
	}
	data, err := json.Marshal(r)
	if err != nil {
		return false, err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return false, err
	}
	return old == nil, datadir.WriteFile(filepath.Join(dir, recordName), data)
}

// forget removes a path that a driver has given up, then the record in dir, and then the directories of both if they are
// empty. Files that the driver has left stay. It fails if the path is still mounted.
func (n *Node) forget(dir, path string) error {
	// At returns false if it cannot tell. That is safe, because Remove fails on a mount point and never removes content.
	if mounts.At(path) {
		return fmt.Errorf("the driver has left %s mounted; see the driver's log", path)
	}
	if err := os.Remove(path); errors.Is(err, unix.ENOTEMPTY) {
		n.cfg.Log.Warn("a CSI driver left files behind; remove them if they are not needed", "dir", path)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range []string{recordName + datadir.HalfSuffix, recordName} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	// Rmdir fails on a directory that is not empty, which then stays.
	_ = unix.Rmdir(dir)
	if parent := filepath.Dir(path); filepath.Base(parent) != "staging" { // other volumes may be about to use that directory
		_ = unix.Rmdir(parent)
	}
	return nil
}
