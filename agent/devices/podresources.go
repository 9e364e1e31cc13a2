package devices

import (
	"context"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/devices/deviceplugin"
	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/podrules"
)

// The messages of k8s.io/kubelet/pkg/apis/podresources/v1. Holt pins neither CPUs nor memory, so their fields are left out.
type (
	podList struct {
		Pods []podResources `proto:"1"`
	}
	podName struct {
		Name      string `proto:"1"`
		Namespace string `proto:"2"`
	}
	onePod struct {
		Pod *podResources `proto:"1"`
	}
	podResources struct {
		Name       string               `proto:"1"`
		Namespace  string               `proto:"2"`
		Containers []containerResources `proto:"3"`
	}
	containerResources struct {
		Name    string           `proto:"1"`
		Devices []pluginDevice   `proto:"2"`
		Claims  []claimResources `proto:"5"`
	}
	allocatable struct {
		Devices []pluginDevice `proto:"1"`
	}
	pluginDevice struct {
		Resource corev1.ResourceName    `proto:"1"`
		IDs      []string               `proto:"2"`
		Topology *deviceplugin.Topology `proto:"3"`
	}
	claimResources struct {
		Name      string        `proto:"2"`
		Namespace string        `proto:"3"`
		Devices   []claimDevice `proto:"4"`
	}
	claimDevice struct {
		CDI     []cdiDevice `proto:"1"`
		Driver  string      `proto:"2"`
		Pool    string      `proto:"3"`
		Name    string      `proto:"4"`
		ShareID string      `proto:"5"`
	}
	cdiDevice struct {
		Name string `proto:"1"`
	}
)

const podResourcesService = "/v1.PodResourcesLister/"

func (m *Manager) servePodResources(ctx context.Context) error {
	listener, err := grpc.Listen(filepath.Join(m.cfg.Paths.PodResources(), "kubelet.sock"))
	if err != nil {
		return err
	}
	return grpc.Serve(ctx, listener, grpc.Methods{
		podResourcesService + "List": grpc.Unary(m.listPods),
		podResourcesService + "Get":  grpc.Unary(m.getPod),
		podResourcesService + "GetAllocatableResources": grpc.Unary(func(context.Context, *grpc.Empty) (allocatable, error) {
			return allocatable{pluginDevices(m.Plugins.Allocatable())}, nil
		}),
	})
}

// activePods returns the pods that have not finished. It fails until the agent knows all its pods, because an incomplete
// list would tell a monitor that devices are free.
func (m *Manager) activePods() ([]*corev1.Pod, error) {
	pods, known := m.cfg.Pods()
	if !known {
		return nil, grpc.Errorf(grpc.Unavailable, "the agent has not yet listed its pods")
	}
	return slices.DeleteFunc(slices.Clone(pods), podrules.HasEnded), nil
}

// listPods lists the resources of each active pod. If activePods fails, the client receives that error.
func (m *Manager) listPods(context.Context, *grpc.Empty) (list podList, err error) {
	pods, err := m.activePods()
	for _, pod := range pods {
		list.Pods = append(list.Pods, *m.resourcesOf(pod))
	}
	return list, err
}

func (m *Manager) getPod(_ context.Context, request *podName) (onePod, error) {
	pods, err := m.activePods()
	if err != nil {
		return onePod{}, err
	}
	for _, pod := range pods {
		if pod.Name == request.Name && pod.Namespace == request.Namespace {
			return onePod{m.resourcesOf(pod)}, nil
		}
	}
	return onePod{}, grpc.Errorf(grpc.Unknown, "pod %s in namespace %s not found", request.Name, request.Namespace) // the kubelet's code
}

func (m *Manager) resourcesOf(pod *corev1.Pod) *podResources {
	out := &podResources{Name: pod.Name, Namespace: pod.Namespace}
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		container := containerResources{Name: c.Name, Devices: pluginDevices(m.Plugins.Of(pod.UID, c.Name))}
		for _, use := range m.Claims.Of(pod, c) {
			claim := claimResources{Name: use.Claim, Namespace: pod.Namespace}
			for _, d := range use.Devices {
				device := claimDevice{Driver: d.Driver, Pool: d.Pool, Name: d.Name, ShareID: d.ShareID}
				for _, name := range d.CDI {
					device.CDI = append(device.CDI, cdiDevice{name})
				}
				claim.Devices = append(claim.Devices, device)
			}
			container.Claims = append(container.Claims, claim)
		}
		out.Containers = append(out.Containers, container)
	}
	return out
}

// pluginDevices makes an entry for each device, as the kubelet does.
func pluginDevices(devices []deviceplugin.Device) (out []pluginDevice) {
	for _, d := range devices {
		out = append(out, pluginDevice{d.Resource, []string{d.ID}, d.Topology})
	}
	return out
}
