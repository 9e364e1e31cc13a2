package dra

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
)

// Use is a container's use of one claim, or of one request in a claim.
type Use struct {
	// Claim is the name of the ResourceClaim.
	Claim string
	// Reference is the container's entry in resources.claims. It is empty for the claim of extended resources.
	Reference corev1.ResourceClaim
	Devices   []UsedDevice
}

// UsedDevice is a prepared device with its health.
type UsedDevice struct {
	Driver string
	Device
	Health  corev1.ResourceHealthStatus
	Message string
}

// Of returns the prepared devices of a container.
func (m *Manager) Of(pod *corev1.Pod, c *corev1.Container) (uses []Use) {
	for _, reference := range c.Resources.Claims {
		i := slices.IndexFunc(pod.Spec.ResourceClaims, func(own corev1.PodResourceClaim) bool { return own.Name == reference.Name })
		if i < 0 {
			continue
		}
		if name, _, _ := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i]); name != nil { // Prepare has reported an error
			uses = append(uses, Use{*name, reference, m.devices(pod, *name, reference.Request)})
		}
	}
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
		for _, mapping := range extended.RequestMappings {
			name := extended.ResourceClaimName
			if mapping.ContainerName == c.Name {
				uses = append(uses, Use{Claim: name, Devices: m.devices(pod, name, mapping.RequestName)})
			}
		}
	}
	return slices.DeleteFunc(uses, func(u Use) bool { return len(u.Devices) == 0 })
}

// devices returns the devices of one request of a claim. An empty request means all.
func (m *Manager) devices(pod *corev1.Pod, claimName, request string) (out []UsedDevice) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.claimOf(pod, claimName)
	if c == nil {
		return nil
	}
	// A driver may name the subrequest that the scheduler chose, as REQUEST/SUBREQUEST.
	matches := func(name string) bool { return name == request || resourceclaim.BaseRequestRef(name) == request }
	for _, driver := range slices.Sorted(maps.Keys(c.Drivers)) {
		for _, d := range c.Drivers[driver] {
			if request == "" || len(d.Requests) == 0 || slices.ContainsFunc(d.Requests, matches) {
				health := m.healthOf(driver, deviceID{d.Pool, d.Name})
				out = append(out, UsedDevice{driver, d, health.status, health.message})
			}
		}
	}
	return out
}
