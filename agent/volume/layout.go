package volume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/agent/volume/csi"
)

// pluginPrefix begins the name of each type's folder. A volume is at pods/UID/volumes/kubernetes.io~PLUGIN/NAME below the kubelet
// folder. A block volume is a link at pods/UID/volumeDevices/kubernetes.io~PLUGIN/NAME. The NAME of a claim is its PersistentVolume's.
//
// The set's own folder has an entry for each volume, by its name in the pod. The entry is a link to that place, so the next agent
// finds a claim without a server. In a pod that release v0.2.0 or an earlier one has started, the entry is the volume itself.
const pluginPrefix = "kubernetes.io~"

func (s *Set) volumeDir(plugin, name string) string {
	return filepath.Join(s.kubeletDir, "volumes", pluginPrefix+plugin, name)
}

// Place returns the place of a volume, from the folder of its set. The place need not exist.
func Place(dir, volume string) string {
	entry := filepath.Join(dir, volume)
	if place, err := os.Readlink(entry); err == nil {
		return place
	}
	return entry
}

// IsDevice reports whether the place of a volume is a block device.
func IsDevice(place string) bool {
	kind, _, _ := parsePlace(place)
	return kind == "volumeDevices"
}

// CSIName returns the name by which package csi knows the volume at a place. It is empty for other volumes.
func CSIName(place string) string {
	if _, plugin, name := parsePlace(place); pluginPrefix+plugin == csi.Plugin {
		return name
	}
	return ""
}

// parsePlace returns empty strings for a place outside the kubelet's layout.
func parsePlace(place string) (kind, plugin, name string) {
	i := strings.LastIndex(place, "/"+pluginPrefix)
	if i < 0 {
		return "", "", ""
	}
	parts := append(strings.Split(place[i+1+len(pluginPrefix):], "/"), "")
	return filepath.Base(place[:i]), parts[0], parts[1]
}

// home returns the folder for a volume of files, and links its entry there. After a reboot, the entry may lead to a former kubelet folder.
func (r request) home() (string, error) {
	if info, err := os.Lstat(r.entry); err == nil && info.IsDir() {
		return r.entry, nil
	}
	place := r.set.volumeDir(r.kind.plugin, r.volume.Name)
	if Place(r.set.dir, r.volume.Name) == place {
		return place, nil
	}
	return place, errors.Join(os.MkdirAll(filepath.Dir(place), 0o750), link(r.entry, place))
}

// linkDevice makes the place of a block volume.
func (s *Set) linkDevice(plugin, name, device string) (string, error) {
	place := filepath.Join(s.kubeletDir, "volumeDevices", pluginPrefix+plugin, name)
	return place, link(place, device)
}

// link makes a link in place of a file or an empty folder.
func link(at, target string) error {
	if err := os.MkdirAll(filepath.Dir(at), 0o750); err != nil {
		return err
	}
	if err := os.Remove(at); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(target, at)
}
