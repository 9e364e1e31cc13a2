package deviceplugin

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/pods/oci"
)

// BeforeStart returns what the plugins add to a container, and calls PreStartContainer where a plugin wants that. Other
// plugins need not be connected.
func (m *Manager) BeforeStart(ctx context.Context, uid types.UID, container string) (oci.Devices, error) {
	all, preStarts, err := m.editsOf(uid, container)
	if err != nil {
		return all, err
	}
	for p, ids := range preStarts {
		if err := p.call(ctx, "PreStartContainer", deviceIDs{ids}, new(grpc.Empty)); err != nil {
			return all, err
		}
	}
	for _, mount := range all.Mounts {
		// containerd creates a missing source, and Kubernetes' sample plugin relies on that.
		// Any other error of Lstat is ignored here, and is left for the mount to report.
		if _, err := os.Lstat(mount.Source); errors.Is(err, fs.ErrNotExist) {
			if err := os.MkdirAll(mount.Source, 0o755); err != nil {
				return all, err
			}
		}
	}
	return all, nil
}

// editsOf merges the edits of a container's resources. If two set the same variable, the last resource by name wins.
func (m *Manager) editsOf(uid types.UID, container string) (all oci.Devices, preStarts map[*plugin][]string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	grants := m.state.Pods[uid]
	if grants == nil {
		return all, nil, nil
	}
	all.Env = map[string]string{}
	all.Annotations = map[string]string{}
	preStarts = map[*plugin][]string{}
	for _, name := range slices.Sorted(maps.Keys(grants)) {
		a, ok := grants[name].Containers[container]
		if ok && grants[name].PreStart {
			p := m.state.Resources[name].current()
			if p == nil {
				return all, nil, notConnected(name)
			}
			preStarts[p] = a.IDs
		}
		a.Edits.addTo(&all, m.cfg.OnMachine)
	}
	return all, preStarts, nil
}

func (e edits) addTo(all *oci.Devices, onMachine func(string) string) {
	maps.Copy(all.Env, e.Env)
	maps.Copy(all.Annotations, e.Annotations)
	for _, m := range e.Mounts {
		access := "rw"
		if m.ReadOnly {
			access = "ro"
		}
		all.Mounts = append(all.Mounts,
			specs.Mount{Destination: m.Path, Type: "bind", Source: onMachine(m.HostPath), Options: []string{"rbind", "rprivate", access}})
	}
	for _, n := range e.Nodes {
		all.Nodes = append(all.Nodes, oci.DeviceNode{HostPath: n.HostPath, Path: n.Path, Permissions: n.Permissions})
	}
	for _, d := range e.CDI {
		all.CDI = append(all.CDI, d.Name)
	}
}
