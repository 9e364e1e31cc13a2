package oci

import (
	"errors"
	"os"
	"slices"
	"strings"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// defaultPath is the PATH of an image that sets none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Container holds the inputs of Spec.
type Container struct {
	Pod       *corev1.Pod
	Container *corev1.Container
	Image     ociv1.ImageConfig
	Rootfs    string // absolute path of the mounted root file system
	User      specs.User
	Env       *Variables
	Hostname  string
	// Shm is the directory of /dev/shm that the pod shares; empty for one of the container's own.
	Shm string
	// Mounts come after the usual ones: the pod's files and volumes.
	Mounts  []specs.Mount
	Devices Devices
	Limits  Limits
	// Capacity is the node's, for the OOM score.
	Capacity corev1.ResourceList
	// OOMFloor is the least OOM score that this node's agent may give.
	OOMFloor int
	// Capabilities is the mask of the agent's own capabilities. A privileged container gets all of them.
	Capabilities uint64
	// Profiles is the directory of the node's own seccomp profiles.
	Profiles string
	// NoSeccomp is the reason why the shim cannot filter system calls, or nil.
	NoSeccomp error
	// HugePages are the sizes that the node limits, as the kernel names them.
	HugePages []string
	AppArmor  AppArmor
}

// Spec builds a container's OCI runtime configuration.
func Spec(c Container) (*specs.Spec, error) {
	c.Env = c.Devices.mergeEnv(c.Env)
	c.Mounts = c.Devices.mergeMounts(c.Mounts)
	args, err := command(c)
	if err != nil {
		return nil, err
	}
	sc := c.Container.SecurityContext
	caps := capabilities(sc, c.Capabilities)
	filter, err := seccomp(c.Pod, sc, caps, c.Profiles, c.NoSeccomp)
	if err != nil {
		return nil, err
	}
	confined, err := c.AppArmor.profile(c.Pod, sc)
	if err != nil {
		return nil, err
	}
	score := oomScore(c.Pod, c.Container, c.Capacity, c.OOMFloor)
	out := &specs.Spec{
		Version: specs.Version,
		Root:    &specs.Root{Path: c.Rootfs, Readonly: sc != nil && sc.ReadOnlyRootFilesystem != nil && *sc.ReadOnlyRootFilesystem},
		Process: &specs.Process{
			Args: args, Env: environment(c), Cwd: workingDir(c), User: c.User,
			Capabilities:    &specs.LinuxCapabilities{Bounding: caps, Effective: caps, Permitted: caps},
			NoNewPrivileges: sc != nil && sc.AllowPrivilegeEscalation != nil && !*sc.AllowPrivilegeEscalation,
			ApparmorProfile: confined,
			OOMScoreAdj:     &score,
			Terminal:        c.Container.TTY,
			Rlimits:         c.Limits.Rlimits,
		},
		Mounts: append(defaultMounts(privileged(sc), c.Shm), c.Mounts...),
		Linux: &specs.Linux{
			Resources:         Resources(c.Pod, c.Container, c.HugePages),
			Seccomp:           filter,
			MaskedPaths:       maskedPaths(),
			ReadonlyPaths:     readonlyPaths,
			RootfsPropagation: rootPropagation(c.Mounts),
		},
	}
	if c.Limits.Pids > 0 {
		out.Linux.Resources.Pids.Limit = &c.Limits.Pids
	}
	out.Linux.Resources.Devices = denyDevices()
	if privileged(sc) {
		out.Linux.MaskedPaths = nil
		out.Linux.ReadonlyPaths = nil
		out.Linux.Devices = hostDevices() // leaves out devices that cannot be read
		out.Linux.Resources.Devices = []specs.LinuxDeviceCgroup{{Allow: true, Access: "rwm"}}
	} else if sc != nil && sc.ProcMount != nil && *sc.ProcMount == corev1.UnmaskedProcMount {
		out.Linux.MaskedPaths = nil
		out.Linux.ReadonlyPaths = nil
	}
	if err := c.Devices.addTo(out); err != nil {
		return nil, err
	}
	return out, nil
}

// command follows Kubernetes' table: command replaces the image's entrypoint and with it the image's arguments;
// args replace the image's arguments alone.
func command(c Container) ([]string, error) {
	head := c.Image.Entrypoint
	tail := c.Image.Cmd
	own, err := Expand(slices.Concat(c.Container.Command, c.Container.Args), c.Env.Lookup)
	if err != nil {
		return nil, err
	}
	if len(c.Container.Command) > 0 {
		head = nil
	}
	if len(own) > 0 {
		tail = own
	}
	args := slices.Concat(head, tail)
	if len(args) == 0 {
		return nil, errors.New("no command: neither the container nor its image specifies what to run; set the container's command")
	}
	return args, nil
}

// environment merges the image's variables with the pod's. The pod's take precedence.
func environment(c Container) []string {
	all := &Variables{}
	all.set("PATH", defaultPath)
	if c.Pod.Spec.HostNetwork {
		c.Hostname, _ = os.Hostname() // such a pod keeps the node's name; after an error the variable is left out
	}
	if c.Hostname != "" {
		all.set("HOSTNAME", c.Hostname)
	}
	if c.Container.TTY {
		all.set("TERM", "xterm")
	}
	for _, line := range slices.Concat(c.Image.Env, c.Env.List()) {
		if name, value, ok := strings.Cut(line, "="); ok && name != "" {
			all.set(name, value)
		}
	}
	return all.List()
}

func workingDir(c Container) string {
	dir := c.Image.WorkingDir
	if c.Container.WorkingDir != "" {
		dir = expand(c.Container.WorkingDir, c.Env.Lookup, unix.PathMax) // the kernel rejects a longer path
	}
	if !strings.HasPrefix(dir, "/") {
		return "/" + dir
	}
	return dir
}
