package oci

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// Devices is what device plugins and DRA drivers add to one container.
type Devices struct {
	// Env overrides the image's variables, and is overridden by the pod's.
	Env         map[string]string
	Annotations map[string]string
	Mounts      []specs.Mount
	Nodes       []DeviceNode
	// CDI has the qualified names of CDI devices. Paths leads to their specs, and to the files that these name.
	CDI   []string
	Paths nodepaths.Paths
}

// DeviceNode holds the arguments of AddDevice.
type DeviceNode struct{ HostPath, Path, Permissions string }

// AddDevice exposes the node's device at hostPath to the container at path, and allows it in the container's cgroup.
// permissions has letters of rwm; empty means all. hostPath may be a link to a device, or a directory of devices. If it
// fails, the spec may be partly changed and must be discarded.
func AddDevice(spec *specs.Spec, hostPath, path, permissions string) error {
	if strings.Trim(permissions, "rwm") != "" {
		return fmt.Errorf("device %s: invalid permissions %q; use only the letters r, w and m", hostPath, permissions)
	}
	root, err := filepath.EvalSymlinks(hostPath)
	if err != nil {
		return fmt.Errorf("device %s: %w", hostPath, err)
	}
	found := false
	err = filepath.WalkDir(root, func(file string, _ fs.DirEntry, err error) error {
		// err is set if the walk cannot read a directory, and that stops it. Other files that are not devices are skipped.
		d, ok := deviceAt(file)
		if !ok {
			return err
		}
		d.Path = filepath.Join("/", path, strings.TrimPrefix(file, root))
		found = true
		linux := spec.Linux
		linux.Devices = append(slices.DeleteFunc(linux.Devices, func(o specs.LinuxDevice) bool { return o.Path == d.Path }), d)
		linux.Resources.Devices = append(linux.Resources.Devices,
			specs.LinuxDeviceCgroup{Allow: true, Type: d.Type, Major: &d.Major, Minor: &d.Minor, Access: cmp.Or(permissions, "rwm")})
		return nil
	})
	if err == nil && !found {
		return fmt.Errorf("%s is neither a device nor a directory of devices", hostPath)
	}
	return err
}

// mergeEnv merges the devices' variables with the pod's. The pod's take precedence.
func (d Devices) mergeEnv(own *Variables) *Variables {
	if len(d.Env) == 0 {
		return own
	}
	all := &Variables{}
	for _, name := range slices.Sorted(maps.Keys(d.Env)) {
		all.set(name, d.Env[name])
	}
	for _, name := range own.order {
		all.set(name, own.values[name])
	}
	return all
}

// mergeMounts returns the pod's mounts with those of the devices. A directory comes before the mounts inside it, and at the
// same path the pod's mount is on top.
func (d Devices) mergeMounts(own []specs.Mount) []specs.Mount {
	if len(d.Mounts) == 0 {
		return own
	}
	depth := func(m specs.Mount) int { return strings.Count(filepath.Clean(m.Destination), "/") }
	all := slices.Concat(d.Mounts, own)
	slices.SortStableFunc(all, func(a, b specs.Mount) int { return depth(a) - depth(b) })
	return all
}

// addTo adds the device nodes, the annotations and the CDI devices. Annotations may name CDI devices too.
func (d Devices) addTo(spec *specs.Spec) error {
	for _, n := range d.Nodes {
		if err := AddDevice(spec, n.HostPath, n.Path, n.Permissions); err != nil {
			return err
		}
	}
	spec.Annotations = d.Annotations
	_, annotated, err := cdi.ParseAnnotations(d.Annotations)
	if err != nil {
		return err
	}
	var names []string
	for _, name := range slices.Concat(d.CDI, annotated) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return injectCDI(spec, names, d.Paths)
}

// injectCDI reads the CDI specs again, because a driver writes a spec just before the container needs it. A broken spec
// matters only if a device is missing.
func injectCDI(spec *specs.Spec, names []string, paths nodepaths.Paths) error {
	if len(names) == 0 {
		return nil
	}
	dirs := []string{paths.OnMachine(cdi.DefaultStaticDir), paths.OnMachine(cdi.DefaultDynamicDir)}
	cache, err := cdi.NewCache(cdi.WithSpecDirs(dirs...), cdi.WithAutoRefresh(false))
	if err != nil {
		return err
	}
	own := slices.Clone(spec.Mounts)
	missing, err := cache.InjectDevices(spec, names...)
	if len(missing) > 0 {
		brokenSpecs := cache.Refresh() // its error may explain why the devices are missing
		return errors.Join(fmt.Errorf("%w: no valid CDI spec in %s defines them", err, strings.Join(dirs, " or ")), brokenSpecs)
	}
	if err != nil {
		return err
	}
	redirect(spec, own, paths)
	return nil
}

// redirect gives real paths to the mounts and hooks of CDI specs. The container's own mounts have them already.
func redirect(spec *specs.Spec, own []specs.Mount, paths nodepaths.Paths) {
	for i, m := range spec.Mounts {
		if !slices.ContainsFunc(own, func(o specs.Mount) bool { return o.Source == m.Source && o.Destination == m.Destination }) {
			spec.Mounts[i].Source = paths.OnMachine(m.Source)
		}
	}
	if spec.Hooks == nil {
		return
	}
	for _, list := range protocol.HookLists(spec.Hooks) {
		for i, hook := range *list {
			if list != &spec.Hooks.StartContainer { // whose program is in the container
				(*list)[i].Path = paths.OnMachine(hook.Path)
			}
		}
	}
}
