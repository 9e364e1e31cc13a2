package volume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/agent/volume/csi"
)

// pluginPrefix begins the name of each type's directory. A volume is at pods/UID/volumes/kubernetes.io~PLUGIN/NAME below
// the kubelet directory. A block volume is a link at pods/UID/volumeDevices/kubernetes.io~PLUGIN/NAME. The NAME of a claim
// is its PersistentVolume's.
//
// That path is called the volume's place. The set's own directory has an entry for each volume, under its name in the pod.
// The entry is a link to the place, so a restarted agent can find a claim without a server. In a pod that was started by
// v0.2.0 or earlier, the entry is the volume itself.
const pluginPrefix = "kubernetes.io~"

func (s *Set) volumeDir(plugin, name string) string {
	return filepath.Join(s.kubeletDir, "volumes", pluginPrefix+plugin, name)
}

// Place returns the path of a volume, given the directory of its set. The path may not exist.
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

// home returns the directory for a volume of files, and links its entry there. After a reboot, the entry may lead to a
// former kubelet directory. It returns the directory even with an error. An entry that cannot be examined or read as a link
// is linked again, which never removes a directory that has files.
func (r request) home() (string, error) {
	if info, err := os.Lstat(r.entry); err == nil && info.IsDir() {
		return r.entry, nil
	}
	place := r.set.volumeDir(r.kind.plugin, r.volume.Name)
	if Place(r.set.dir, r.volume.Name) == place {
		return place, nil
	}
	if err := os.MkdirAll(filepath.Dir(place), 0o750); err != nil {
		return place, err
	}
	return place, link(r.entry, place)
}

// linkDevice makes the place of a block volume.
func (s *Set) linkDevice(plugin, name, device string) (string, error) {
	place := filepath.Join(s.kubeletDir, "volumeDevices", pluginPrefix+plugin, name)
	return place, link(place, device)
}

// link creates a symbolic link, replacing any file or empty directory at that path.
func link(at, target string) error {
	if err := os.MkdirAll(filepath.Dir(at), 0o750); err != nil {
		return err
	}
	if err := os.Remove(at); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(target, at)
}
