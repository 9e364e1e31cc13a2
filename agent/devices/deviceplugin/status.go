package deviceplugin

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiresource "k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// restartGracePeriod is how long a restarted agent leaves the Node's figures alone, so that an upgrade makes no pod
	// unschedulable.
	restartGracePeriod = 30 * time.Second
	// gracePeriod is how long the devices of a lost plugin still count as capacity. It is the kubelet's.
	gracePeriod = 5 * time.Minute
)

// Advertise updates the capacity and allocatable of each resource in status, which holds the Node's current values. A
// resource whose plugin stays disconnected is set to zero. Once the Node shows zero and no pod needs the resource, it is
// forgotten.
func (m *Manager) Advertise(status *corev1.NodeStatus) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, r := range m.state.Resources {
		capacity := len(r.devices())
		healthy := 0
		for _, d := range r.devices() {
			if d.healthy() {
				healthy++
			}
		}
		advertised := status.Capacity[name]
		switch {
		case r.current() != nil:
		case time.Since(r.lost) < gracePeriod:
			capacity = r.lostDevices
		case time.Since(m.started) < restartGracePeriod:
			continue
		case time.Since(m.started) >= gracePeriod && advertised.IsZero() && len(r.plugins) == 0 && !m.needed(name):
			delete(m.state.Resources, name)
			// Forget the resource even if this fails. A stale entry only makes the next agent wait for the plugin.
			if err := m.file.Save(); err != nil {
				m.cfg.Log.Warn("cannot record that a device plugin is gone, so the agent will wait for the plugin after a restart", "resource", name, "error", err)
			}
			continue
		}
		status.Capacity[name] = *apiresource.NewQuantity(int64(capacity), apiresource.DecimalSI)
		status.Allocatable[name] = *apiresource.NewQuantity(int64(healthy), apiresource.DecimalSI)
	}
}

// needed reports whether a pod has devices of a resource, or waits for them. m.mu is held.
func (m *Manager) needed(name corev1.ResourceName) bool {
	for _, grants := range m.state.Pods {
		if grants[name] != nil {
			return true
		}
	}
	return false
}

// Device is one device of a plugin.
type Device struct {
	Resource corev1.ResourceName
	ID       string
	// Health is Unknown, and Topology nil, while no plugin lists the device.
	Health   corev1.ResourceHealthStatus
	Topology *Topology
}

// Of returns the devices of a container, sorted by resource.
func (m *Manager) Of(uid types.UID, container string) (out []Device) {
	m.mu.Lock()
	defer m.mu.Unlock()
	grants := m.state.Pods[uid]
	for _, name := range slices.Sorted(maps.Keys(grants)) {
		for _, id := range grants[name].Containers[container].IDs {
			out = append(out, m.describe(name, id))
		}
	}
	return out
}

// Allocatable returns all healthy devices, also those that pods have, sorted by resource and ID.
func (m *Manager) Allocatable() (out []Device) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.state.Resources)) {
		for _, id := range slices.Sorted(maps.Keys(m.state.Resources[name].devices())) {
			if d := m.describe(name, id); d.Health == corev1.ResourceHealthStatusHealthy {
				out = append(out, d)
			}
		}
	}
	return out
}

// describe returns a device with its current health. m.mu is held.
func (m *Manager) describe(name corev1.ResourceName, id string) Device {
	listed, known := m.state.Resources[name].devices()[id]
	d := Device{name, id, corev1.ResourceHealthStatusUnknown, listed.Topology}
	if listed.healthy() {
		d.Health = corev1.ResourceHealthStatusHealthy
	} else if known {
		d.Health = corev1.ResourceHealthStatusUnhealthy
	}
	return d
}
