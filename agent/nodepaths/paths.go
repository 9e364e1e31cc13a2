package nodepaths

import (
	"cmp"
	"path/filepath"
	"strings"
)

// The usual directories.
const (
	DefaultKubelet = "/var/lib/kubelet"
	DefaultLogs    = "/var/log"
)

// Paths are a node's directories on this machine.
type Paths struct {
	// Kubelet and Logs are the real directories that stand for DefaultKubelet and DefaultLogs.
	Kubelet string `json:"kubelet"`
	Logs    string `json:"logs"`
	// Redirect maps the default paths to Kubelet and Logs when pods and plugins refer to them.
	Redirect bool `json:"-"`
}

// OrBelow replaces each empty directory by a directory below the agent's data directory.
func (p Paths) OrBelow(dataDir string) Paths {
	p.Kubelet = cmp.Or(p.Kubelet, filepath.Join(dataDir, "kubelet"))
	p.Logs = cmp.Or(p.Logs, filepath.Join(dataDir, "log"))
	return p
}

// ForCgroup adapts the directories to an agent's --cgroup-root. A host of a local cluster leaves the usual directories to
// the machine. Such a host is recognized by its cgroup rather than by a flag, because holt up and its hosts may be of
// different releases.
func (p Paths) ForCgroup(root string) Paths {
	p.Redirect, _ = filepath.Match("/holt/*/*/pods", root)
	if !p.Redirect { // the pattern is well-formed
		return p
	}
	if p.Kubelet == DefaultKubelet {
		p.Kubelet = ""
	}
	if p.Logs == DefaultLogs {
		p.Logs = ""
	}
	return p
}

// Pods has a directory for each pod, named by its UID, with the pod's volumes.
func (p Paths) Pods() string { return filepath.Join(p.Kubelet, "pods") }

// Plugins has the drivers' own directories, and the volumes that they have staged.
func (p Paths) Plugins() string { return filepath.Join(p.Kubelet, "plugins") }

// PluginRegistry has the sockets by which drivers register.
func (p Paths) PluginRegistry() string { return filepath.Join(p.Kubelet, "plugins_registry") }

// DevicePlugins has kubelet.sock and the sockets of device plugins.
func (p Paths) DevicePlugins() string { return filepath.Join(p.Kubelet, "device-plugins") }

// PodResources has the socket that tells which pod has which device.
func (p Paths) PodResources() string { return filepath.Join(p.Kubelet, "pod-resources") }

// PodLogs has the containers' logs, as NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log.
func (p Paths) PodLogs() string { return filepath.Join(p.Logs, "pods") }

// ContainerLogs has a link to each container's log, as POD_NAMESPACE_CONTAINER-ID.log.
func (p Paths) ContainerLogs() string { return filepath.Join(p.Logs, "containers") }

// OnMachine returns the real path for a path that a pod or a plugin names.
func (p Paths) OnMachine(path string) string {
	for _, r := range p.redirects() {
		if moved, ok := move(path, r.usual, r.real); ok {
			return moved
		}
	}
	return path
}

// ForPods returns the path by which pods and plugins know a real path.
func (p Paths) ForPods(real string) string {
	for _, r := range p.redirects() {
		if moved, ok := move(real, r.real, r.usual); ok {
			return moved
		}
	}
	return real
}

type redirect struct{ usual, real string }

// redirects lists the directories of CDI specs first, because they lie inside Kubelet.
func (p Paths) redirects() []redirect {
	if !p.Redirect {
		return nil
	}
	cdi := filepath.Join(p.Kubelet, "cdi")
	return []redirect{
		{"/etc/cdi", cdi + "/etc"}, {"/var/run/cdi", cdi + "/run"}, {"/run/cdi", cdi + "/run"},
		{DefaultKubelet, p.Kubelet}, {DefaultLogs, p.Logs},
	}
}

// move replaces the directory from by the directory to, if path lies at or below from.
func move(path, from, to string) (string, bool) {
	rest, ok := strings.CutPrefix(filepath.Clean(path), from)
	return to + rest, ok && (rest == "" || rest[0] == '/')
}
