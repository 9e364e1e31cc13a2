package pods

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// Devices provides pods with devices from device plugins and ResourceClaims. All methods are idempotent.
type Devices interface {
	// Prepare is called before each sandbox of the pod is created.
	Prepare(ctx context.Context, pod *corev1.Pod) *DeviceError
	// BeforeStart is called before each attempt of a container, and returns what the container gets.
	BeforeStart(ctx context.Context, pod *corev1.Pod, c *corev1.Container) (oci.Devices, error)
	// Health returns the container's allocatedResourcesStatus. It asks no plugin.
	Health(pod *corev1.Pod, c *corev1.Container) []corev1.ResourceStatus
	// Release is called when all containers of the pod have exited and will not be restarted.
	Release(ctx context.Context, uid types.UID) *DeviceError
}

// DeviceError is a failure of Devices, with the reason and message for the pod's Event.
type DeviceError struct {
	Reason, Message string
	Problem         problem.Reason
}

func (e *DeviceError) Error() string { return e.Message }

// DevicesChanged wakes the worker of each pod that uses devices. It does not block.
func (m *Manager) DevicesChanged() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.workers {
		if pod, _ := w.state.desired(); pod == nil || usesDevices(pod) {
			w.state.wakeUp()
		}
	}
}

// usesDevices reports whether a pod has claims, or limits that may be extended resources.
func usesDevices(pod *corev1.Pod) bool {
	uses := len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil
	eachContainer(pod, func(c *corev1.Container, _ bool) {
		for name := range c.Resources.Limits {
			uses = uses || strings.Contains(string(name), "/")
		}
	})
	return uses
}

// nodeRequests returns the requests that the Node's allocatable must cover. A ResourceClaim may provide extended resources
// instead, also on a Node that still lists them with zero.
func nodeRequests(pod *corev1.Pod) corev1.ResourceList {
	requests := podrules.Requests(pod)
	if claim := pod.Status.ExtendedResourceClaimStatus; claim != nil {
		for _, mapping := range claim.RequestMappings {
			delete(requests, corev1.ResourceName(mapping.ResourceName))
		}
	}
	return requests
}

func (p *podState) prepareDevices(ctx context.Context, pod *corev1.Pod) error {
	if p.devices == nil || !usesDevices(pod) {
		return nil
	}
	if err := p.devices.Prepare(ctx, pod); err != nil {
		return p.devicesFailed(ctx, err)
	}
	failpoint.Here(failpoint.DevicesPrepared)
	return nil
}

func (p *podState) devicesOf(ctx context.Context, pod *corev1.Pod, c *corev1.Container) (oci.Devices, error) {
	if p.devices == nil || !usesDevices(pod) {
		return oci.Devices{}, nil
	}
	devices, err := p.devices.BeforeStart(ctx, pod, c)
	if ctx.Err() != nil { // a canceled call is not a failure of the plugin
		return devices, ctx.Err()
	}
	return devices, err
}

// withDeviceHealth adds the health of the containers' devices to a status.
func (p *podState) withDeviceHealth(pod *corev1.Pod, status corev1.PodStatus) corev1.PodStatus {
	if p.devices != nil && usesDevices(pod) {
		for i, s := range status.ContainerStatuses {
			status.ContainerStatuses[i].AllocatedResourcesStatus = p.devices.Health(pod, findContainer(pod, s.Name))
		}
	}
	return status
}

func (p *podState) releaseDevices(ctx context.Context) error {
	if p.devices == nil {
		return nil
	}
	if err := p.devices.Release(ctx, p.uid); err != nil {
		return p.devicesFailed(ctx, err)
	}
	return nil
}

// devicesFailed records an Event for an error, unless the pod's deletion or the agent's stop has canceled the call.
func (p *podState) devicesFailed(ctx context.Context, err *DeviceError) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	p.problemEvent("devices", corev1.EventTypeWarning, err.Reason, err.Message, err.Problem)
	return err
}
