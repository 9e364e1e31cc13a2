package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"google.golang.org/grpc"
	health "k8s.io/kubelet/pkg/apis/dra-health/v1"
	dra "k8s.io/kubelet/pkg/apis/dra/v1"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const (
	driverName = "gadgets.example.com"
	driverDir  = "/var/lib/kubelet/plugins/" + driverName
)

// driver gives each claim the device pool/one, and a CDI spec that exists while the claim is prepared.
type driver struct {
	dra.UnimplementedDRAPluginServer
	health.UnimplementedDRAResourceHealthServer
	registration.UnimplementedRegistrationServer
	sick <-chan struct{}
}

func serveDriver(sick <-chan struct{}) {
	must(os.MkdirAll(driverDir, 0o700))
	service := grpc.NewServer()
	registrar := grpc.NewServer()
	dra.RegisterDRAPluginServer(service, driver{})
	health.RegisterDRAResourceHealthServer(service, driver{sick: sick})
	registration.RegisterRegistrationServer(registrar, driver{})
	serve(driverDir+"/dra.sock", service)
	serve("/var/lib/kubelet/plugins_registry/"+driverName+"-reg.sock", registrar)
}

func (driver) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.DRAPlugin, Name: driverName, Endpoint: driverDir + "/dra.sock",
		SupportedVersions: []string{dra.DRAPluginService, health.DRAResourceHealthService}}, nil
}

func (driver) NotifyRegistrationStatus(_ context.Context, status *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	log.Println("registration:", status)
	return &registration.RegistrationStatusResponse{}, nil
}

func specOf(claim *dra.Claim) string { return "/var/run/cdi/" + claim.Uid + ".yaml" }

func (driver) NodePrepareResources(_ context.Context, r *dra.NodePrepareResourcesRequest) (*dra.NodePrepareResourcesResponse, error) {
	results := map[string]*dra.NodePrepareResourceResponse{}
	for _, claim := range r.Claims {
		const spec = "{cdiVersion: 0.5.0, kind: %s/claim, devices: [{name: %s, containerEdits: {env: [CLAIM=%s/%[2]s]}}]}"
		must(os.WriteFile(specOf(claim), fmt.Appendf(nil, spec, driverName, claim.Name, claim.Namespace), 0o600))
		results[claim.Uid] = &dra.NodePrepareResourceResponse{Devices: []*dra.Device{{RequestNames: []string{"gadget"}, PoolName: "pool",
			DeviceName: "one", ShareId: new("share"), CdiDeviceIds: []string{driverName + "/claim=" + claim.Name}}}}
	}
	return &dra.NodePrepareResourcesResponse{Claims: results}, nil
}

func (driver) NodeUnprepareResources(_ context.Context, r *dra.NodeUnprepareResourcesRequest) (*dra.NodeUnprepareResourcesResponse, error) {
	results := map[string]*dra.NodeUnprepareResourceResponse{}
	for _, claim := range r.Claims {
		must(os.RemoveAll(specOf(claim)))
		log.Println("unprepared", claim.Name)
		results[claim.Uid] = &dra.NodeUnprepareResourceResponse{}
	}
	return &dra.NodeUnprepareResourcesResponse{Claims: results}, nil
}

func (d driver) NodeWatchResources(_ *health.NodeWatchResourcesRequest, stream health.DRAResourceHealth_NodeWatchResourcesServer) error {
	return reportHealth(stream.Context(), d.sick, func(healthy bool) error {
		report := &health.DeviceHealth{Device: &health.DeviceIdentifier{PoolName: "pool", DeviceName: "one"},
			Health: health.HealthStatus_HEALTHY, HealthCheckTimeoutSeconds: 3600}
		if !healthy {
			report.Health = health.HealthStatus_UNHEALTHY
			report.Message = "too hot"
		}
		return stream.Send(&health.NodeWatchResourcesResponse{Devices: []*health.DeviceHealth{report}})
	})
}
