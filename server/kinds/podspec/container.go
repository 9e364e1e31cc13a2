package podspec

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/podrules"
)

// containerScope holds the facts of a pod that its containers are checked against.
type containerScope struct {
	volumes map[string]corev1.VolumeSource
	// names has the names of the containers seen so far. All kinds of containers of a pod share one set of names.
	names sets.Set[string]
	// hostPorts are the "PROTOCOL/IP/port" seen so far.
	hostPorts sets.Set[string]
	// devices holds the names in the pod's spec.resourceClaims.
	devices     sets.Set[string]
	restart     corev1.RestartPolicy
	hostNetwork bool
	hostUsers   bool
	// gracePeriod is the pod's terminationGracePeriodSeconds, or nil.
	gracePeriod *int64
}

func validateAllContainers(spec *corev1.PodSpec, volumes map[string]corev1.VolumeSource, path *field.Path) field.ErrorList {
	scope := &containerScope{
		volumes: volumes, names: sets.New[string](), hostPorts: sets.New[string](),
		hostNetwork: spec.HostNetwork, restart: spec.RestartPolicy, gracePeriod: spec.TerminationGracePeriodSeconds,
		hostUsers: spec.HostUsers == nil || *spec.HostUsers,
	}
	var errs field.ErrorList
	scope.devices, errs = validateDevices(spec.ResourceClaims, path.Child("resourceClaims"))
	at := path.Child("containers")
	if len(spec.Containers) == 0 {
		errs = append(errs, field.Required(at, ""))
	}
	for i := range spec.Containers {
		errs = append(errs, scope.container(&spec.Containers[i], at.Index(i))...)
		errs = append(errs, validateRestart(&spec.Containers[i], at.Index(i))...)
		errs = append(errs, scope.probes(&spec.Containers[i], at.Index(i))...)
	}
	for i := range spec.InitContainers {
		errs = append(errs, scope.initContainer(&spec.InitContainers[i], path.Child("initContainers").Index(i))...)
	}
	for i := range spec.EphemeralContainers {
		errs = append(errs, scope.ephemeral(&spec.EphemeralContainers[i], spec, path.Child("ephemeralContainers").Index(i))...)
	}
	return errs
}

// initContainer allows probes and hooks only for a sidecar, which is an init container that always restarts.
func (s *containerScope) initContainer(c *corev1.Container, path *field.Path) field.ErrorList {
	// Init containers exit before the other containers start, so their host ports cannot collide.
	initScope := *s
	initScope.hostPorts = sets.New[string]()
	initScope.hostNetwork = false
	errs := initScope.container(c, path)
	errs = append(errs, validateRestart(c, path)...)
	if podrules.IsSidecar(c) {
		return append(errs, s.probes(c, path)...)
	}
	for i, p := range c.ResizePolicy {
		if p.RestartPolicy == corev1.RestartContainer {
			errs = append(errs, field.Invalid(path.Child("resizePolicy").Index(i).Child("restartPolicy"), p.RestartPolicy,
				"must not be set to 'RestartContainer' for non-sidecar initContainers"))
		}
	}
	return append(errs, forbid(path, "may not be set for init containers without restartPolicy=Always",
		option{"lifecycle", c.Lifecycle != nil}, option{"livenessProbe", c.LivenessProbe != nil},
		option{"readinessProbe", c.ReadinessProbe != nil}, option{"startupProbe", c.StartupProbe != nil})...)
}

func (s *containerScope) ephemeral(c *corev1.EphemeralContainer, spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	errs := s.container((*corev1.Container)(&c.EphemeralContainerCommon), path)
	errs = append(errs, validateImage(c.Image, path)...)
	if c.TargetContainerName != "" && !hasContainer(spec, c.TargetContainerName) {
		errs = append(errs, field.NotFound(path.Child("targetContainerName"), c.TargetContainerName))
	}
	const detail = "cannot be set for an Ephemeral Container"
	for i, m := range c.VolumeMounts {
		errs = append(errs, forbid(path.Child("volumeMounts").Index(i), detail,
			option{"subPath", m.SubPath != ""}, option{"subPathExpr", m.SubPathExpr != ""})...)
	}
	return append(errs, forbid(path, detail,
		option{"ports", len(c.Ports) > 0}, option{"livenessProbe", c.LivenessProbe != nil},
		option{"readinessProbe", c.ReadinessProbe != nil}, option{"startupProbe", c.StartupProbe != nil},
		option{"lifecycle", c.Lifecycle != nil}, option{"resizePolicy", len(c.ResizePolicy) > 0},
		option{"restartPolicy", c.RestartPolicy != nil}, option{"restartPolicyRules", len(c.RestartPolicyRules) > 0},
		option{"resources", len(c.Resources.Limits)+len(c.Resources.Requests)+len(c.Resources.Claims) > 0})...)
}

// EachContainer visits the init containers and the containers of a pod.
func EachContainer(spec *corev1.PodSpec, path *field.Path, visit func(*corev1.Container, *field.Path)) {
	for i := range spec.InitContainers {
		visit(&spec.InitContainers[i], path.Child("initContainers").Index(i))
	}
	for i := range spec.Containers {
		visit(&spec.Containers[i], path.Child("containers").Index(i))
	}
}

func hasContainer(spec *corev1.PodSpec, name string) bool {
	for _, containers := range [][]corev1.Container{spec.Containers, spec.InitContainers} {
		for i := range containers {
			if containers[i].Name == name {
				return true
			}
		}
	}
	return false
}

func (s *containerScope) container(c *corev1.Container, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	name := path.Child("name")
	switch {
	case c.Name == "":
		errs = append(errs, field.Required(name, ""))
	case s.names.Has(c.Name):
		errs = append(errs, field.Duplicate(name, c.Name))
	default:
		errs = append(errs, invalid(name, c.Name, validation.IsDNS1123Label(c.Name))...)
	}
	s.names.Insert(c.Name)
	if c.Image == "" {
		errs = append(errs, field.Required(path.Child("image"), ""))
	}
	errs = append(errs, requireOneOf(path.Child("terminationMessagePolicy"), c.TerminationMessagePolicy,
		corev1.TerminationMessageReadFile, corev1.TerminationMessageFallbackToLogsOnError)...)
	errs = append(errs, requireOneOf(path.Child("imagePullPolicy"), c.ImagePullPolicy,
		corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever)...)
	errs = append(errs, s.ports(c.Ports, path.Child("ports"))...)
	errs = append(errs, validateEnv(c.Env, s.volumes, path.Child("env"))...)
	errs = append(errs, validateEnvFrom(c.EnvFrom, path.Child("envFrom"))...)
	errs = append(errs, s.mounts(c, path)...)
	errs = append(errs, ValidateResources(&c.Resources, path.Child("resources"))...)
	errs = append(errs, validateContainerClaims(c.Resources.Claims, s.devices, path.Child("resources", "claims"))...)
	errs = append(errs, validateResize(c.ResizePolicy, s.restart, path.Child("resizePolicy"))...)
	errs = append(errs, validateSecurity(c.SecurityContext, s.hostUsers, path.Child("securityContext"))...)
	return errs
}

func (s *containerScope) ports(ports []corev1.ContainerPort, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	names := sets.New[string]()
	for i, port := range ports {
		at := path.Index(i)
		if port.Name != "" {
			errs = append(errs, invalid(at.Child("name"), port.Name, validation.IsValidPortName(port.Name))...)
			if names.Has(port.Name) {
				errs = append(errs, field.Duplicate(at.Child("name"), port.Name))
			}
			names.Insert(port.Name)
		}
		if port.ContainerPort == 0 {
			errs = append(errs, field.Required(at.Child("containerPort"), ""))
		} else {
			errs = append(errs, invalid(at.Child("containerPort"), port.ContainerPort,
				validation.IsValidPortNum(int(port.ContainerPort)))...)
		}
		errs = append(errs, requireOneOf(at.Child("protocol"), port.Protocol,
			corev1.ProtocolSCTP, corev1.ProtocolTCP, corev1.ProtocolUDP)...)
		errs = append(errs, s.hostPort(port, at)...)
	}
	return errs
}

func (s *containerScope) hostPort(port corev1.ContainerPort, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if port.HostPort == 0 {
		return errs
	}
	at := path.Child("hostPort")
	errs = append(errs, invalid(at, port.HostPort, validation.IsValidPortNum(int(port.HostPort)))...)
	if s.hostNetwork && port.HostPort != port.ContainerPort {
		errs = append(errs, field.Invalid(at, port.HostPort, "must match `containerPort` when `hostNetwork` is true"))
	}
	key := hostPortKey(port)
	if s.hostPorts.Has(key) {
		errs = append(errs, field.Duplicate(at, key))
	}
	s.hostPorts.Insert(key)
	return errs
}

func validateImage(image string, container *field.Path) field.ErrorList {
	if strings.TrimSpace(image) == image {
		return nil
	}
	return field.ErrorList{field.Invalid(container.Child("image"), image, "must not have leading or trailing whitespace")}
}
