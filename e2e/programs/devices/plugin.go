package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
)

// pluginSpec has a hook that writes into the container's root file system, which is the hook's working folder.
const pluginSpec = `
cdiVersion: 0.5.0
kind: example.com/gadget
devices:
- name: listed
  containerEdits:
    env: [CDI=yes]
    hooks: [{hookName: createContainer, path: /bin/sh, args: [sh, -c, printf yes > dev/hooked]}]
- name: annotated
  containerEdits: {env: [ANNOTATED=yes]}
`

// plugin has the devices a and b, and prefers the last.
type plugin struct {
	api.UnimplementedDevicePluginServer
	sick <-chan struct{}
}

// servePlugin registers again whenever its socket is removed, until ctx ends.
func servePlugin(ctx context.Context, sick <-chan struct{}) {
	must(os.WriteFile("/var/run/cdi/gadget.yaml", []byte(pluginSpec), 0o600))
	server := grpc.NewServer()
	kubelet := api.NewRegistrationClient(dial(api.KubeletSocket))
	api.RegisterDevicePluginServer(server, plugin{sick: sick})
	const socket = api.DevicePluginPath + "gadget.sock"
	must(os.RemoveAll(socket))
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if _, err := os.Stat(socket); err != nil {
			serve(socket, server)
			value(kubelet.Register(ctx, &api.RegisterRequest{Version: api.Version, Endpoint: "gadget.sock", ResourceName: "example.com/gadget"}))
		}
	}
}

func (plugin) GetDevicePluginOptions(context.Context, *api.Empty) (*api.DevicePluginOptions, error) {
	return &api.DevicePluginOptions{PreStartRequired: true, GetPreferredAllocationAvailable: true}, nil
}

func (p plugin) ListAndWatch(_ *api.Empty, stream api.DevicePlugin_ListAndWatchServer) error {
	return reportHealth(stream.Context(), p.sick, func(healthy bool) error {
		health := api.Unhealthy
		numa := &api.TopologyInfo{Nodes: []*api.NUMANode{{ID: 1}}}
		if healthy {
			health = api.Healthy
		}
		return stream.Send(&api.ListAndWatchResponse{Devices: []*api.Device{{ID: "a", Health: health, Topology: numa}, {ID: "b", Health: health, Topology: numa}}})
	})
}

func (plugin) GetPreferredAllocation(_ context.Context, r *api.PreferredAllocationRequest) (*api.PreferredAllocationResponse, error) {
	ids := slices.Sorted(slices.Values(r.ContainerRequests[0].AvailableDeviceIDs))
	ids = ids[len(ids)-int(r.ContainerRequests[0].AllocationSize):]
	return &api.PreferredAllocationResponse{ContainerResponses: []*api.ContainerPreferredAllocationResponse{{DeviceIDs: ids}}}, nil
}

// Allocate gives a device that containers may not open by default.
func (plugin) Allocate(_ context.Context, r *api.AllocateRequest) (*api.AllocateResponse, error) {
	return &api.AllocateResponse{ContainerResponses: []*api.ContainerAllocateResponse{{
		Envs:        map[string]string{"IDS": strings.Join(r.ContainerRequests[0].DevicesIds, ",")},
		Mounts:      []*api.Mount{{ContainerPath: "/driver", HostPath: driverDir, ReadOnly: true}},
		Devices:     []*api.DeviceSpec{{ContainerPath: "/dev/given", HostPath: "/dev/loop-control", Permissions: "r"}},
		Annotations: map[string]string{"cdi.k8s.io/gadget": "example.com/gadget=annotated"},
		CdiDevices:  []*api.CDIDevice{{Name: "example.com/gadget=listed"}},
	}}}, nil
}

func (plugin) PreStartContainer(_ context.Context, r *api.PreStartContainerRequest) (*api.PreStartContainerResponse, error) {
	return &api.PreStartContainerResponse{}, os.WriteFile(driverDir+"/started", []byte(strings.Join(r.DevicesIds, ",")), 0o600)
}
