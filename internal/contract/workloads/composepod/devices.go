package composepod

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// DevicesAnnotation lists devices of the node as "VOLUME:PATH:PERMISSIONS", separated by commas. Each container of the pod gets
// them, except its init containers and ephemeral containers.
//
// VOLUME must be a hostPath volume of the pod. The annotation therefore gives nothing to a pod that Pod Security has admitted at
// the level baseline, whenever and by whomever it was set.
const DevicesAnnotation = "holt.dev/devices"

// Device is a device of the node, or a directory of devices.
type Device struct {
	// Volume is the name of the hostPath volume, and HostPath is its path.
	Volume, HostPath string
	// Path is where the container sees the device. Permissions has letters of "rwm".
	Path, Permissions string
}

// String returns the device as an item of DevicesAnnotation.
func (d Device) String() string { return d.Volume + ":" + d.Path + ":" + d.Permissions }

// Validate checks the paths and the permissions.
func (d Device) Validate() error {
	switch {
	// In another directory, a pod that is only trusted with files could create a node for any device.
	case !strings.HasPrefix(path.Clean(d.HostPath), "/dev/"):
		return fmt.Errorf("%.200q is not a device of a node: use a path below /dev", d.HostPath)
	case strings.HasPrefix(path.Clean(d.HostPath)+"/", "/dev/shm/"):
		return errors.New("/dev/shm holds files, not devices: mount it as a volume")
	case !path.IsAbs(d.Path) || path.Clean(d.Path) == "/" || strings.Contains(d.Path, ","):
		return fmt.Errorf("%.200q is not a valid path in the container: use an absolute path without commas, such as /dev/ttyUSB0", d.Path)
	case d.Permissions == "" || strings.Trim(d.Permissions, "rwm") != "":
		return fmt.Errorf("the permissions %.40q are not valid: use the letters r, w and m", d.Permissions)
	}
	return nil
}

// Devices parses the value of DevicesAnnotation, and checks it against the pod's volumes.
func Devices(text string, spec *corev1.PodSpec) ([]Device, error) {
	if text == "" {
		return nil, nil
	}
	if spec.HostUsers != nil && !*spec.HostUsers {
		return nil, errors.New("a pod with a user namespace cannot have devices: remove hostUsers")
	}
	var devices []Device
	for item := range strings.SplitSeq(text, ",") {
		// The path may have colons, as the names in /dev/disk/by-path do.
		volume, rest, _ := strings.Cut(item, ":")
		lastColon := strings.LastIndex(rest, ":")
		if lastColon < 0 {
			return nil, fmt.Errorf("%.200q is not a valid device: write VOLUME:PATH:PERMISSIONS", item)
		}
		i := slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == volume })
		if i < 0 || spec.Volumes[i].HostPath == nil {
			return nil, fmt.Errorf("the pod has no hostPath volume %.80q: add one with the path of the device", volume)
		}
		device := Device{Volume: volume, HostPath: spec.Volumes[i].HostPath.Path, Path: rest[:lastColon], Permissions: rest[lastColon+1:]}
		if err := device.Validate(); err != nil {
			return nil, err
		}
		devices = append(devices, device)
	}
	return devices, nil
}

// IsDevice reports whether DevicesAnnotation lists a volume.
func IsDevice(annotations map[string]string, volume string) bool {
	return strings.Contains(","+annotations[DevicesAnnotation], ","+volume+":")
}
