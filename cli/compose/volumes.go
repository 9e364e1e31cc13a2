package compose

import (
	"cmp"
	"fmt"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/yamlfile"
)

var driveLetter = regexp.MustCompile(`^[A-Za-z]:/`)

func (s *service) mounts() {
	for _, v := range s.Volumes {
		at := s.at("volumes").item(v.Target)
		switch {
		case v.Type == types.VolumeTypeBind:
			s.bind(at, v)
		case v.Type == types.VolumeTypeVolume && v.Source == "":
			s.anonymousVolume(at, v)
		case v.Type == types.VolumeTypeVolume:
			s.namedVolume(at, v)
		case v.Type == types.VolumeTypeTmpfs:
			s.mount(at, memory(valueOf(v.Tmpfs).Size), corev1.VolumeMount{MountPath: v.Target, ReadOnly: v.ReadOnly})
		case v.Type == types.VolumeTypeImage:
			s.imageVolume(at, v)
		default:
			at.reject("pods do not support %q mounts: use a named volume", v.Type)
		}
	}
	for _, text := range s.Tmpfs {
		s.tmpfs(s.at("tmpfs").item(text), text)
	}
	if s.ShmSize > 0 {
		s.mount(s.at("shm_size"), memory(s.ShmSize), corev1.VolumeMount{MountPath: "/dev/shm"})
	}
	for _, use := range s.fileUses() {
		s.mountFile(use)
	}
	s.checkDataTargets()
	s.devices()
}

// mount adds a mount, and its volume unless the pod has that volume.
// An invalid mount is added too, because namedVolume relies on that; the recorded error makes Load fail in the end.
func (s *service) mount(at key, source corev1.VolumeSource, m corev1.VolumeMount) {
	switch {
	case driveLetter.MatchString(m.MountPath):
		at.reject("Compose reads %.200q as a Windows path: if %c is a volume, give it a longer name", m.MountPath, m.MountPath[0])
	case !path.IsAbs(m.MountPath) || m.MountPath == "/":
		at.reject("%.200q is not a valid mount target: use an absolute path other than /, such as /data", m.MountPath)
	case path.IsAbs(m.SubPath) || slices.Contains(strings.Split(m.SubPath, "/"), ".."):
		at.reject("the subpath points outside the volume: use a relative path inside it")
	case slices.ContainsFunc(s.container.VolumeMounts, func(other corev1.VolumeMount) bool { return other.MountPath == m.MountPath }):
		at.reject("%s is mounted twice: remove one mount", m.MountPath)
	}
	i := slices.IndexFunc(s.pod.Volumes, func(v corev1.Volume) bool { return reflect.DeepEqual(v.VolumeSource, source) })
	if i < 0 || source.EmptyDir != nil {
		m.Name = s.addVolume(label(path.Base(m.MountPath)), source)
	} else {
		m.Name = s.pod.Volumes[i].Name
	}
	s.container.VolumeMounts = append(s.container.VolumeMounts, m)
}

// addVolume adds a volume to the pod, and returns its name, which is unique and begins with prefix.
func (s *service) addVolume(prefix string, source corev1.VolumeSource) string {
	name := join(prefix, fmt.Sprint(len(s.pod.Volumes)))
	s.pod.Volumes = append(s.pod.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	return name
}

func (s *service) imageVolume(at key, v types.ServiceVolumeConfig) {
	s.mount(at, corev1.VolumeSource{Image: &corev1.ImageVolumeSource{Reference: v.Source}},
		corev1.VolumeMount{MountPath: v.Target, SubPath: valueOf(v.Image).SubPath, ReadOnly: true})
	builders := s.t.buildersOf(v.Source)
	if len(builders) == 0 {
		s.t.noteInactiveBuilder(at, v.Source)
		return
	}
	if s.w.mountedBuilds == nil {
		s.w.mountedBuilds = map[string]string{}
	}
	s.w.mountedBuilds[v.Source] = chooseBuilder(at, builders)
}

func (s *service) namedVolume(at key, v types.ServiceVolumeConfig) {
	config, ok := s.t.in.Volumes[v.Source]
	if !ok {
		at.reject("the volume %s is not defined: add it to the top-level volumes, or write ./%[1]s for a directory", v.Source)
		return
	}
	top := s.t.top("volumes", v.Source)
	name := config.Name
	// A rejected driver makes Load fail in the end. Continue, to check the volume's other keys.
	if config.Driver != "" && config.Driver != "local" {
		top.at("driver").reject("nodes do not have Docker's drivers: specify a storage class, as in %s: {class: sized}", extension)
	}
	given := settings(top.at(extension), config.Extensions, "size", "class", "fill")
	if config.External {
		s.mountClaim(at, externalName(name), v)
		top.note("the PVC %s must already exist in the namespace, because Holt does not create or change it", externalName(name))
		return
	}
	if name == s.t.in.Name+"_"+v.Source { // compose-go's default
		name = v.Source
	}
	s.t.addClaim(top, claim{name: label(name), origin: "the volume " + config.Name, source: volumeSource, settings: given})
	s.mountClaim(at, label(name), v)
	fill, ok := yamlfile.Bool(cmp.Or(given["fill"], "true"))
	switch {
	case !ok:
		top.at(extension, "fill").reject("the value is not valid: use true or false")
	case !fill || valueOf(v.Volume).NoCopy:
	case given["fill"] != "":
		s.fillByScript()
	default:
		s.fillByAgent(label(name), volumeSource)
	}
}

// anonymousVolume becomes a claim, because Compose keeps its data across updates.
// Inside a mounted directory, such a volume usually exists to show the image's files.
func (s *service) anonymousVolume(at key, v types.ServiceVolumeConfig) {
	if path.Base(v.Target) == "node_modules" || slices.ContainsFunc(s.Volumes, func(outer types.ServiceVolumeConfig) bool {
		return outer.Type == types.VolumeTypeBind && isBelow(v.Target, outer.Target)
	}) {
		at.note("%s contains the image's files, and changes to them are lost when the pod is replaced: use a named volume if it holds data", v.Target)
		s.unmountedTargets = append(s.unmountedTargets, path.Clean(v.Target))
		return
	}
	s.mountOwnClaim(at, v, volumeSource)
	if s.mayHaveSeveralPods() {
		at.reject("replicas cannot each have their own volume: name the volume to share it, or use tmpfs")
	}
}

// mountOwnClaim mounts a PVC that is named after the service and the target.
func (s *service) mountOwnClaim(at key, v types.ServiceVolumeConfig, source string) {
	name := label(s.w.name + v.Target)
	s.t.addClaim(at, claim{name: name, origin: "the volume " + v.Target + " of " + s.Name, source: source})
	s.mountClaim(at, name, v)
	if !valueOf(v.Volume).NoCopy {
		s.fillByAgent(name, source)
	}
}

func isBelow(inner, outer string) bool { return strings.HasPrefix(inner, outer+"/") }

// externalName changes the name of an existing object only if no object can have it.
func externalName(name string) string {
	if len(validation.IsDNS1123Subdomain(name)) == 0 {
		return name
	}
	return label(name)
}

// tmpfs translates an item of tmpfs. An invalid size makes Load fail, but the mount is still added so that its target is
// checked.
func (s *service) tmpfs(at key, text string) {
	target, options, _ := strings.Cut(text, ":")
	m := corev1.VolumeMount{MountPath: path.Clean(target)}
	var size types.UnitBytes
	for option := range strings.SplitSeq(options, ",") {
		name, value, _ := strings.Cut(option, "=")
		switch name {
		case "", "rw", "exec":
		case "ro":
			m.ReadOnly = true
		case "size":
			if size.DecodeMapstructure(value) != nil {
				at.reject("the size is not valid: use a value such as size=64m")
			}
		default:
			at.note("only the \"size\" and \"ro\" options are supported: tmpfs mounts always use mode 1777")
		}
	}
	s.mount(at, memory(size), m)
}

func memory(size types.UnitBytes) corev1.VolumeSource {
	dir := &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}
	if size > 0 {
		dir.SizeLimit = resource.NewQuantity(int64(size), resource.BinarySI)
	}
	return corev1.VolumeSource{EmptyDir: dir}
}
